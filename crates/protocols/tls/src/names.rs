//! Resolves host names in the background, and keeps the last addresses of each.
//!
//! A name server that is slow or down must not delay an election or an order. So a connection waits only
//! briefly for a fresh answer, and then uses the previous one. Only the first look-up of a name can fail a
//! connection.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::limits::NAMES_MAX;

static SYSTEM: LazyLock<Resolver> =
    LazyLock::new(|| Resolver::new(|address| Ok(address.to_socket_addrs()?.collect())));

/// Returns the IP addresses of HOST:PORT. If the name was resolved before, and its look-up fails or takes
/// longer than `wait`, it returns the previous answer.
pub async fn resolve(address: &str, wait: Duration) -> io::Result<Vec<SocketAddr>> {
    SYSTEM.resolve(address, wait).await
}

type LookUp = dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync;

struct Resolver {
    look_up: Arc<LookUp>,
    names: Mutex<BTreeMap<String, watch::Sender<Name>>>,
}

/// The cached state of one HOST:PORT.
#[derive(Default)]
struct Name {
    /// Answer of the last look-up that succeeded.
    addresses: Vec<SocketAddr>,
    /// Error of the last look-up, if it failed.
    error: Option<String>,
    /// Start of the look-up that is running. There is one at a time.
    running_since: Option<Instant>,
}

impl Resolver {
    fn new(look_up: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static) -> Self {
        Self { look_up: Arc::new(look_up), names: Mutex::default() }
    }

    async fn resolve(&self, address: &str, wait: Duration) -> io::Result<Vec<SocketAddr>> {
        if let Ok(literal) = address.parse() {
            return Ok(vec![literal]);
        }

        let (mut name, started) = self.start_look_up(address)?;
        let is_known = !name.borrow().addresses.is_empty();
        // A look-up is identified by its start, because the next one may already run when this task wakes.
        let answered = async { drop(name.wait_for(|name| name.running_since != Some(started)).await) };

        // The wait counts from the start of the look-up, so one that hangs does not delay each later
        // connection again.
        if is_known {
            let _ = timeout_at(started + wait, answered).await;
        } else {
            answered.await;
        }

        let name = name.borrow();
        if name.addresses.is_empty() {
            return Err(io::Error::other(name.error.as_deref().unwrap_or("the host has no address")));
        }
        Ok(name.addresses.clone())
    }

    /// Starts a look-up unless one is running. Returns a watch of the name's state, and the start of its
    /// look-up. A full cache drops the name that sorts first.
    fn start_look_up(&self, address: &str) -> io::Result<(watch::Receiver<Name>, Instant)> {
        let mut names = self.names.lock();
        if names.len() >= NAMES_MAX && !names.contains_key(address) {
            names.pop_first();
        }

        let name = names.entry(address.to_owned()).or_default();
        let running_since = name.borrow().running_since;
        if let Some(started) = running_since {
            return Ok((name.subscribe(), started));
        }

        let started = Instant::now();
        name.send_modify(|name| name.running_since = Some(started));

        // The look-up blocks, and gets a thread of its own. With `spawn_blocking` a stopping node would wait
        // for it.
        let look_up = self.look_up.clone();
        let address = address.to_owned();
        let result = name.clone();
        let thread = std::thread::Builder::new().name("look-up".into()).spawn(move || {
            let answer = look_up(&address);
            result.send_modify(|name| name.record(&address, answer));
        });

        // If the thread cannot start, no later call must wait for its answer.
        thread.inspect_err(|_| name.send_modify(|name| name.running_since = None))?;
        Ok((name.subscribe(), started))
    }
}

impl Name {
    /// Stores the answer of a look-up. A failure keeps the last addresses, and only the first failure in a
    /// row is logged.
    fn record(&mut self, address: &str, answer: io::Result<Vec<SocketAddr>>) {
        self.running_since = None;

        match answer {
            Ok(addresses) => {
                self.addresses = addresses;
                self.error = None;
            }
            Err(error) => {
                if self.error.is_none() && !self.addresses.is_empty() {
                    tracing::warn!(address, %error, "cannot resolve a host name; using its last addresses");
                }
                self.error = Some(error.to_string());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use tokio::time::timeout;

    use super::*;

    const HOST: &str = "node1:7102";
    const LONG: Duration = Duration::from_secs(60);

    type Answer = io::Result<Vec<SocketAddr>>;

    /// Returns a resolver whose look-ups last until the test sends their answers.
    fn resolver() -> (Resolver, mpsc::Sender<Answer>) {
        let (answer, answers) = mpsc::channel();
        let answers = Mutex::new(answers);
        (Resolver::new(move |_| answers.lock().recv().map_err(io::Error::other)?), answer)
    }

    fn addresses(port: u16) -> Vec<SocketAddr> {
        vec![SocketAddr::from(([127, 0, 0, 1], port))]
    }

    #[tokio::test]
    async fn slow_look_up_yields_last_address() -> io::Result<()> {
        let (resolver, answer) = resolver();
        answer.send(Ok(addresses(1))).unwrap();
        assert_eq!(resolver.resolve(HOST, Duration::ZERO).await?, addresses(1));

        // The second look-up has no answer yet, so the first one's is returned.
        assert_eq!(resolver.resolve(HOST, Duration::ZERO).await?, addresses(1));

        // A call that can wait joins that look-up, and gets the new address. `biased` lets it begin to wait
        // first.
        let late = async { answer.send(Ok(addresses(2))).unwrap() };
        let (resolved, ()) = tokio::join!(biased; resolver.resolve(HOST, LONG), late);
        assert_eq!(resolved?, addresses(2));
        Ok(())
    }

    #[tokio::test]
    async fn only_first_look_up_can_fail() -> io::Result<()> {
        let (resolver, answer) = resolver();
        let dead = || Err(io::Error::other("no name server"));
        [dead(), Ok(addresses(1)), dead()].into_iter().for_each(|next| answer.send(next).unwrap());

        assert_eq!(resolver.resolve(HOST, LONG).await.unwrap_err().to_string(), "no name server");
        assert_eq!(resolver.resolve(HOST, LONG).await?, addresses(1));
        assert_eq!(resolver.resolve(HOST, LONG).await?, addresses(1));
        Ok(())
    }

    /// The first caller gives up before the answer. The next one must get the answer of that same look-up.
    #[tokio::test]
    async fn look_up_outlasts_its_connection_attempt() -> io::Result<()> {
        let (resolver, answer) = resolver();
        assert!(timeout(Duration::ZERO, resolver.resolve(HOST, LONG)).await.is_err());

        // A second look-up would find no answer.
        let late = async move { answer.send(Ok(addresses(1))).unwrap() };
        let (resolved, ()) = tokio::join!(biased; resolver.resolve(HOST, LONG), late);
        assert_eq!(resolved?, addresses(1));
        Ok(())
    }

    #[tokio::test]
    async fn names_are_limited_in_number() -> io::Result<()> {
        let resolver = Resolver::new(|_| Ok(addresses(1)));
        for number in 0..=NAMES_MAX {
            resolver.resolve(&format!("node{number}:7102"), LONG).await?;
        }
        assert_eq!(resolver.names.lock().len(), NAMES_MAX);
        Ok(())
    }
}
