//! Transaction commands: `MULTI`, `EXEC`, `DISCARD`, `WATCH`, `UNWATCH`. The execution is in
//! [`crate::transaction`].
//!
//! If a request could not be queued, or a `WATCH` failed, `EXEC` returns `EXECABORT` and nothing is done.

use super::Call;
use crate::plan::Plan;
use crate::transaction::{Queue, Transaction};
use crate::{Error, Reply};

pub(super) fn multi(call: &mut Call<'_>) -> Result<Plan, Error> {
    if call.session.queue.is_some() {
        return Err(Error::MultiNested);
    }
    call.session.queue = Some(Queue::default());
    Ok(Plan::ok())
}

pub(super) fn discard(call: &mut Call<'_>) -> Result<Plan, Error> {
    call.session.queue.take().ok_or(Error::WithoutMulti("DISCARD"))?;
    call.session.unwatch();
    Ok(Plan::ok())
}

pub(super) fn exec(call: &mut Call<'_>) -> Result<Plan, Error> {
    let queue = call.session.queue.take().ok_or(Error::WithoutMulti("EXEC"))?;

    // As in Redis, the watches end even if the transaction is refused.
    let watched = call.session.unwatch();
    if queue.broken {
        return Err(Error::ExecAborted);
    }

    // The queued requests are planned only now. `place` is the index of a command in the table.
    let mut parts = Vec::with_capacity(queue.requests.len());
    for (place, arguments) in queue.requests {
        parts.push(call.session.part(call.node, place, arguments));
    }
    Ok(Plan::Transaction(Transaction { watched, parts, client: call.session.client.address }))
}

/// Reads the keys after a quorum round, so it sees everything that was decided before the request.
pub(super) fn watch(call: &mut Call<'_>) -> Result<Plan, Error> {
    if call.session.queue.is_some() {
        return Err(Error::WatchInsideMulti);
    }

    // These failures are recorded: in a pipeline `EXEC` follows anyway, and must not run without its guards.
    let watched = call.session.watched.clone();
    let keys =
        call.arguments.own_keys(call.session.database).inspect_err(|_| watched.lock().failed = true)?;
    Ok(Plan::Read(Box::new(move |view| match view {
        // `EXEC` does nothing if a key changes after this serial.
        Ok(view) => watched.lock().add(&keys, view.state.serial()).map_or_else(Reply::Error, |()| Reply::OK),
        Err(failure) => {
            watched.lock().failed = true;
            Error::from(failure).into()
        }
    })))
}

pub(super) fn unwatch(call: &mut Call<'_>) -> Result<Plan, Error> {
    call.session.unwatch();
    Ok(Plan::ok())
}
