//! Walks over the keys of a server that may be in production.
//!
//! It must never block that server: it sends `SCAN` and no `KEYS`, waits for the answers of one small step
//! before the next, and ends at its bounds. A walk that ends early is reported as such, and the other tests
//! go on.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};

use super::LEAVE;
use super::size::{self, Misfit, Verdict};
use crate::report::Remarks;
use crate::resp::{Connection, Value};

/// `COUNT` of one `SCAN`. Other clients of the server wait for the requests about so many keys at most.
const STEP_KEYS: usize = 100;

/// Steps in all databases together: enough for as many keys as Tenure can store.
const STEPS_MAX: usize = domain::limits::KEYS_MAX / STEP_KEYS;

/// Time after which no further step or read begins, for a distant or busy server.
const TIME_MAX: Duration = Duration::from_secs(20);

/// Characters of a key that a warning shows.
const EXAMPLE_CHARS_MAX: usize = 60;

/// Result of a walk.
#[derive(Default)]
pub(super) struct Scan {
    pub keys_examined: usize,
    misfits: BTreeMap<Misfit, Found>,
    /// The first reason why keys were left out.
    gap: Option<Gap>,
}

/// Keys with the same misfit.
struct Found {
    count: usize,
    example: String,
}

enum Gap {
    /// The steps or the time were used up.
    Bound,
    Refused(Value),
    Broken(io::Error),
}

impl Scan {
    /// Examines the keys of these databases, given with their numbers of keys. The connection is of no use
    /// afterwards.
    pub(super) async fn run(&mut self, connection: &mut Connection, databases: &BTreeMap<usize, usize>) {
        if let Err(error) = self.walk(connection, databases, Instant::now() + TIME_MAX).await {
            self.gap = Some(Gap::Broken(error));
        }
    }

    async fn walk(
        &mut self,
        connection: &mut Connection,
        databases: &BTreeMap<usize, usize>,
        deadline: Instant,
    ) -> io::Result<()> {
        // Keeps the order of eviction as it is. Servers before Redis 7.2 refuse this.
        connection.call(&["CLIENT", "NO-TOUCH", "ON"]).await?;

        // The smallest database comes first, so that a large cache gets only the steps that the others leave.
        let mut order: Vec<usize> = databases.keys().copied().collect();
        order.sort_by_key(|database| databases[database]);

        let mut selected = 0;
        let mut steps_left = STEPS_MAX;
        for (place, &database) in order.iter().enumerate() {
            if database != selected
                && let answer @ Value::Error(_) = connection.call(&["SELECT", &database.to_string()]).await?
            {
                self.gap.get_or_insert(Gap::Refused(answer));
                continue;
            }
            selected = database;

            // Each remaining database gets an equal share of the remaining steps.
            let share = steps_left / (order.len() - place);
            steps_left -= self.walk_database(connection, database, share, deadline).await?;
        }
        Ok(())
    }

    /// Returns the number of steps that it took.
    async fn walk_database(
        &mut self,
        connection: &mut Connection,
        database: usize,
        steps_max: usize,
        deadline: Instant,
    ) -> io::Result<usize> {
        let mut cursor = "0".to_owned();
        let mut steps = 0;
        while steps < steps_max && Instant::now() < deadline {
            steps += 1;
            let answer = connection.call(&["SCAN", &cursor, "COUNT", &STEP_KEYS.to_string()]).await?;
            let Some((next, keys)) = page(&answer) else {
                self.gap.get_or_insert(Gap::Refused(answer));
                return Ok(steps);
            };

            for (key, verdict) in size::judge(connection, &keys, deadline).await? {
                self.count(database, key, verdict);
            }

            // Redis returns the cursor 0 when the iteration is complete.
            if next == "0" {
                return Ok(steps);
            }
            cursor = next.to_owned();
        }
        self.gap.get_or_insert(Gap::Bound);
        Ok(steps)
    }

    fn count(&mut self, database: usize, key: &[u8], verdict: Verdict) {
        match verdict {
            Verdict::Fits => self.keys_examined += 1,
            Verdict::Misfit(misfit) => {
                self.keys_examined += 1;
                let first = || Found { count: 0, example: example(database, key) };
                self.misfits.entry(misfit).or_insert_with(first).count += 1;
            }
            Verdict::Unknown(answer) => {
                self.gap.get_or_insert(Gap::Refused(answer));
            }
            Verdict::Late => {
                self.gap.get_or_insert(Gap::Bound);
            }
        }
    }

    pub(super) fn report(&self, address: &str, remarks: &mut Remarks) {
        for (misfit, Found { count, example }) in &self.misfits {
            remarks.warn(address, &format!("{misfit}: {count} found, such as {example}"), LEAVE);
        }

        let (why, next) = match &self.gap {
            None => return,
            Some(Gap::Bound) => (
                format!("the scan ends after {STEPS_MAX} steps of {STEP_KEYS} keys, or after {TIME_MAX:?}"),
                "check the keys of the clients that move with TYPE and MEMORY USAGE",
            ),
            Some(Gap::Refused(answer)) => {
                (answer.to_string(), "allow SCAN, MEMORY and reads for this user: +@read +select ~*")
            }
            Some(Gap::Broken(error)) => (error.to_string(), "run the doctor again"),
        };
        remarks.unknown(address, "the types and sizes of some keys", why, next);
    }
}

/// Returns the next cursor and the keys of an answer to `SCAN`.
fn page(answer: &Value) -> Option<(&str, Vec<&[u8]>)> {
    let Value::Array(parts) = answer else { return None };
    let [Value::Text(cursor), Value::Array(keys)] = parts.as_slice() else { return None };
    Some((cursor, keys.iter().filter_map(Value::bytes).collect()))
}

fn example(database: usize, key: &[u8]) -> String {
    let name: String = String::from_utf8_lossy(key).chars().take(EXAMPLE_CHARS_MAX).collect();
    format!("{name:?} in database {database}")
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;
    use crate::resp::Login;

    /// Walks over two databases of a server whose cursor never returns to 0. Returns the number of `SCAN`
    /// requests.
    async fn steps_of_endless_walk(deadline: Instant) -> usize {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = async {
            let (reader, mut writer) = listener.accept().await.unwrap().0.into_split();
            let mut lines = BufReader::new(reader).lines();
            let mut steps = 0;
            while let Some(line) = lines.next_line().await.unwrap() {
                let answer = match line.as_str() {
                    "CLIENT" | "SELECT" => "+OK\r\n",
                    "SCAN" => "*2\r\n$1\r\n7\r\n*0\r\n",
                    _ => continue,
                };
                steps += usize::from(line == "SCAN");
                writer.write_all(answer.as_bytes()).await.unwrap();
            }
            steps
        };
        let doctor = async {
            let mut connection = Connection::open(&address, &Login::default()).await.ok().unwrap();
            let mut scan = Scan::default();
            scan.walk(&mut connection, &BTreeMap::from([(0, 5), (3, 1)]), deadline).await.unwrap();

            let mut remarks = Remarks::default();
            scan.report(&address, &mut remarks);
            assert!(remarks.unexamined[0].what.contains("the scan ends after"));
        };
        tokio::join!(server, doctor).0
    }

    #[tokio::test]
    async fn walk_ends_at_step_limit() {
        assert_eq!(steps_of_endless_walk(Instant::now() + Duration::from_secs(3600)).await, STEPS_MAX);
    }

    #[tokio::test]
    async fn walk_ends_at_deadline() {
        assert_eq!(steps_of_endless_walk(Instant::now()).await, 0);
    }
}
