//! Worker lanes for scripts and transactions, on threads apart from the one that serves clients.
//!
//! A script first runs in the quick lane: four at a time, with 5 ms of CPU time each. If it needs more, it is
//! stopped without effect and runs again from the start in the slow lane: one at a time, with 100 ms. After
//! that the client gets an error and nothing was done. So a flood of endless scripts delays only other slow
//! scripts.

use std::sync::Arc;

use lua::{Clock, Engine, Limit, Limits};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, oneshot};

use crate::Error;
use crate::limits::{QUICK_SCRIPT_TIME, QUICK_SCRIPTS_MAX, SLOW_SCRIPTS_MAX};
use crate::metrics::{Count, Metrics};
use crate::overlay::Interruption;

/// Runs CPU-bound work on a thread of its own.
pub type BlockingSpawner = Arc<dyn Fn(Box<dyn FnOnce() + Send>) + Send + Sync>;

pub(crate) struct WorkerPools {
    quick: WorkerPool,
    slow: WorkerPool,
}

struct WorkerPool {
    spawn_blocking: BlockingSpawner,
    clock: Clock,
    limits: Limits,
    permits: Semaphore,
    /// Idle engines, at most one for each script that can run at the same time.
    engines: Arc<Mutex<Vec<Engine>>>,
}

impl WorkerPools {
    pub(crate) fn new(spawn_blocking: &BlockingSpawner, clock: &Clock) -> Self {
        let lane = |limits, permits| WorkerPool {
            spawn_blocking: spawn_blocking.clone(),
            clock: clock.clone(),
            limits,
            permits: Semaphore::new(permits),
            engines: Arc::default(),
        };
        Self {
            quick: lane(Limits { time: QUICK_SCRIPT_TIME, ..Limits::default() }, QUICK_SCRIPTS_MAX),
            slow: lane(Limits::default(), SLOW_SCRIPTS_MAX),
        }
    }

    /// Runs `work` in the quick lane, and if it exceeds the time limit, again in the slow one. `work` must be
    /// repeatable; it gets a function that returns whether it is within its time.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        metrics: &Metrics,
        work: impl Fn(&mut Engine, &dyn Fn() -> bool) -> Result<T, Interruption> + Clone + Send + 'static,
    ) -> Result<T, Error> {
        match self.quick.run(work.clone()).await {
            // Only this case goes on to the slow lane.
            Err(Interruption::Time) => metrics.scripts_slow.add(1),
            Err(Interruption::Error(error)) => return Err(error),
            Ok(done) => return Ok(done),
        }

        self.slow.run(work).await.map_err(|stop| match stop {
            Interruption::Time => Error::TookTooLong,
            Interruption::Error(error) => error,
        })
    }
}

impl WorkerPool {
    /// Waits until the lane has room, then runs the work.
    async fn run<T: Send + 'static>(
        &self,
        work: impl Fn(&mut Engine, &dyn Fn() -> bool) -> Result<T, Interruption> + Send + 'static,
    ) -> Result<T, Interruption> {
        let stopping = || Interruption::Error(Error::Overloaded("the node is stopping"));
        let _permit = self.permits.acquire().await.map_err(|_| stopping())?;

        let (done, result) = oneshot::channel();
        let engines = self.engines.clone();
        let engine = engines.lock().pop();
        let mut engine = engine.unwrap_or_else(|| Engine::new(self.clock.clone(), self.limits));

        let clock = self.clock.clone();
        let time = self.limits.time;
        (self.spawn_blocking)(Box::new(move || {
            // The clock can be the thread's CPU time, so it must be read on the worker thread.
            let deadline = clock() + time;
            let output = work(&mut engine, &|| clock() <= deadline);

            // The caller may need the only reference to what `work` holds.
            drop(work);
            engines.lock().push(engine);
            let _ = done.send(output);
        }));
        result.await.unwrap_or_else(|_| Err(stopping()))
    }
}

impl From<lua::Error> for Interruption {
    fn from(error: lua::Error) -> Self {
        match error {
            lua::Error::LimitExceeded { limit: Limit::Time | Limit::Steps, .. } => Self::Time,
            error @ lua::Error::LimitExceeded { .. } => Self::Error(Error::ScriptLimit(error.to_string())),
            error => Self::Error(Error::Custom(error.to_string())),
        }
    }
}
