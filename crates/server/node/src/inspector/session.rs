//! One call of `VenueService/Probe`: it proves that the venue is not live (trades no real money), then
//! answers questions on a thread of its own.
//!
//! No signed request may leave before that proof. The proof rests on the settings that this node has in use.

use std::time::Duration;

use api::Reason;
use api::venue::{ProbeAnswers, ProbeQuestions, ProbeSubject};
use domain::desk::status;
use domain::trading::scope::Subject;
use futures_util::{StreamExt, stream};
use tokio::runtime::Builder;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::Status;
use venue::{Endpoint, Endpoints};
use wire::v1;
use wire::v1::probe_request::Probe;

use super::probe::Prober;
use super::visit::Visit;
use super::{CHECK_TIMEOUT, Inspector};

/// Calls at a time. One drill runs at a time, and opens a second call when it has given up the first.
pub(super) const SESSIONS_MAX: usize = 4;

/// Time without a question after which a call ends. A drill waits at most a minute for anything else.
const IDLE_MAX: Duration = Duration::from_secs(180);

type Answers = mpsc::Sender<Result<v1::ProbeResponse, Status>>;

/// Starts the thread. It ends when the returned stream is dropped.
pub(super) fn start(
    inspector: Inspector,
    subject: ProbeSubject,
    questions: ProbeQuestions,
) -> Result<ProbeAnswers, Status> {
    let permit = inspector.sessions.clone().try_acquire_owned().map_err(|_| {
        Reason::Limit.status(format!("this node already answers {SESSIONS_MAX} drills; wait for their end"))
    })?;

    let (tx, mut rx) = mpsc::channel(1);
    let run = move || {
        let _permit = permit;
        let runtime = match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime,
            Err(error) => return drop(tx.try_send(Err(error.into()))),
        };
        runtime.block_on(async {
            tokio::select! {
                () = tx.closed() => {}
                ended = serve(&inspector, subject, questions, &tx) => if let Err(status) = ended {
                    let _ = tx.send(Err(status)).await;
                },
            }
        });
        // A name lookup may hang for longer.
        runtime.shutdown_background();
    };
    std::thread::Builder::new().name("probes".into()).spawn(run)?;
    Ok(stream::poll_fn(move |ctx| rx.poll_recv(ctx)).boxed())
}

/// Answers first whether the venue is live. Only if it is not, it answers questions, until the client stops
/// or stays idle for [`IDLE_MAX`].
async fn serve(
    inspector: &Inspector,
    ProbeSubject { venue, account, symbol }: ProbeSubject,
    mut questions: ProbeQuestions,
    answers: &Answers,
) -> Result<(), Status> {
    // The client has gone if this fails, and `start` ends the call.
    let answer = async |response| drop(answers.send(Ok(response)).await);
    // Builds the first answer. Its field `live` has the reason why the venue may be live.
    let about = |venue| v1::ProbeResponse { venue: Some(venue), ..Default::default() };

    let visit = Visit::begin(inspector, venue.clone())?;
    let host = visit.endpoints.primary.host.clone();
    if let Some(why) = why_live(&visit).await? {
        answer(about(v1::ProbedVenue { live: Some(why), host, ..Default::default() })).await;
        return Ok(());
    }

    let (transport, adapter) = visit.account(inspector, &account)?;
    let read_lag_ms = u64::try_from(adapter.read_lag().as_millis()).unwrap_or(u64::MAX);
    answer(about(v1::ProbedVenue { live: None, host, read_lag_ms })).await;

    // A switch on any of these stops the orders of the drill.
    let subjects = [
        Subject::All,
        Subject::Venue(venue),
        Subject::Account(account.clone()),
        Subject::Symbol(symbol.clone()),
    ];
    let mut prober = Prober::new(account, symbol, adapter, transport);
    while let Ok(Some(question)) = timeout(IDLE_MAX, questions.next()).await {
        let question = question?;

        // These orders are not in the log, so no pre-trade check has seen them.
        let is_order = matches!(question.probe, Some(Probe::LateOrder(_) | Probe::Replacement(_)));
        let answered = if is_order && is_stopped(inspector, &subjects) {
            Err("a kill switch or a trading mode forbids the order; see `tenure status`".to_owned())
        } else {
            let answered = timeout(CHECK_TIMEOUT, prober.answer(question)).await;
            answered.unwrap_or_else(|_| Err(format!("no answer within {CHECK_TIMEOUT:?}")))
        };

        let failed = |failure| v1::ProbeResponse { failure: Some(failure), ..Default::default() };
        answer(answered.unwrap_or_else(failed)).await;
    }
    Ok(())
}

/// Returns whether an operator has stopped trading at this node, or for one of the subjects.
fn is_stopped(inspector: &Inspector, subjects: &[Subject]) -> bool {
    let Some(replica) = &inspector.replica else { return false };
    if replica.is_trading_halted() {
        return true;
    }

    let state = replica.local();
    subjects.iter().any(|subject| status::switch_obstacles(state.desk(), subject).next().is_some())
}

/// Returns why the venue may trade real money; `None` if it certainly does not.
async fn why_live(visit: &Visit) -> Result<Option<String>, Status> {
    if visit.settings.live {
        return Ok(Some("it has live = true".into()));
    }

    // Without `live`, each URL is that of a test network, which TLS proves, or on loopback. There it can be a
    // tunnel to any host.
    let Endpoints { primary, fallbacks, .. } = &visit.endpoints;
    for endpoint in [primary].into_iter().chain(fallbacks).filter(|endpoint| endpoint.is_loopback()) {
        if !is_simulator(visit, endpoint).await? {
            return Ok(Some(format!(
                "{endpoint} is not the simulated exchange, so it may lead to a real one"
            )));
        }
    }
    Ok(None)
}

/// Asks one URL, without its fallbacks, whether it is the simulated exchange.
async fn is_simulator(visit: &Visit, endpoint: &Endpoint) -> Result<bool, Status> {
    let alone = Endpoints { primary: endpoint.clone(), fallbacks: Vec::new(), events: None };
    let answer = visit.transport(alone)?.is_simulator().await;
    answer.map_err(|error| visit.refusal(format!("cannot ask {endpoint} whether it is simulated: {error}")))
}
