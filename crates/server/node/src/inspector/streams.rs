//! [`Streams`]: the events of a drill's account, from one subscription in each form that the exchange has.
//!
//! A form can connect and deliver nothing, so each has its own count. An event that arrives in two forms is
//! returned twice.

use domain::orders::report::Report;
use futures_util::StreamExt;
use tokio::sync::mpsc::{self, error::TryRecvError};
use venue::{Event, Events, Exchange, ReadError};
use wire::v1;

/// Events of one form that wait for the next question about them. A drill causes some fifty.
const EVENTS_QUEUED_MAX: usize = 4_096;

type Queue = mpsc::Receiver<Result<Vec<Report>, ReadError>>;

pub(super) struct Streams(Vec<Stream>);

struct Stream {
    form: &'static str,
    /// The error is the cause for which the stream was refused, or has ended.
    queue: Result<Queue, String>,
    /// The events of orders that were taken so far.
    events: u64,
}

impl Streams {
    pub(super) async fn subscribe(adapter: &dyn Exchange) -> Self {
        let mut streams = Vec::new();
        for (form, events) in adapter.events_in_each_form().await {
            let queue = events.map(read_in_background).map_err(|error| error.message);
            streams.push(Stream { form, queue, events: 0 });
        }
        Self(streams)
    }

    /// Returns the reports of each event since the last call. Fails once no stream is left.
    pub(super) fn take_events(&mut self) -> Result<Vec<Vec<Report>>, String> {
        let mut events = Vec::new();
        for stream in &mut self.0 {
            while let Some(reports) = stream.take_event() {
                events.push(reports);
            }
        }

        let causes = Vec::from_iter(self.0.iter().filter_map(|stream| stream.queue.as_ref().err()));
        match causes.first() {
            Some(cause) if causes.len() == self.0.len() => Err((*cause).clone()),
            _ => Ok(events),
        }
    }

    pub(super) fn to_wire(&self) -> Vec<v1::ProbedStream> {
        let to_wire = |stream: &Stream| v1::ProbedStream {
            form: stream.form.into(),
            events: stream.events,
            failure: stream.queue.as_ref().err().cloned(),
        };
        self.0.iter().map(to_wire).collect()
    }
}

impl Stream {
    /// Returns the next event that has arrived, and notes the end of the stream.
    fn take_event(&mut self) -> Option<Vec<Report>> {
        let cause = match self.queue.as_mut().ok()?.try_recv() {
            Ok(Ok(reports)) => {
                self.events += 1;
                return Some(reports);
            }
            Err(TryRecvError::Empty) => return None,
            Ok(Err(error)) => error.message,
            Err(TryRecvError::Disconnected) => "the exchange has closed the event stream".into(),
        };
        self.queue = Err(cause);
        None
    }
}

/// Queues the events of orders. It reads all the time, because the exchange closes a connection that answers
/// no ping.
fn read_in_background(mut events: Events) -> Queue {
    let (tx, rx) = mpsc::channel(EVENTS_QUEUED_MAX);
    tokio::spawn(async move {
        while let Some(event) = events.next().await {
            let reports = match event {
                Ok(Event::Order(reports)) => Ok(reports),
                Ok(_) => continue,
                Err(error) => Err(error),
            };
            if tx.send(reports).await.is_err() {
                return;
            }
        }
    });
    rx
}
