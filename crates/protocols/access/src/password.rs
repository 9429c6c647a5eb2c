//! Passwords: makes their argon2id hashes, and verifies the passwords of clients on a thread apart from the
//! one that serves them.
//!
//! After a failover thousands of clients log in at once. Each password is therefore verified once:
//! connections with the same credentials share a verification, and later ones need none. An address that
//! keeps sending wrong passwords for a user must pause. Other users at that address are not affected: many
//! bots can share one.
//!
//! The Redis edge calls [`Passwords::check`] at each login. It must never wait there: an unknown password
//! becomes a [`Verification`], which the connection awaits before it reads on.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;

use argon2::password_hash::phc;
use argon2::{Algorithm, Argon2, Params, PasswordHasher, PasswordVerifier, Version};
use domain::{PasswordHash, UserName};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::sync::watch;

use crate::limits::{
    FAILING_LOGINS_MAX, FAILURES_BEFORE_PAUSE, HASH_MEMORY_KIB, HASH_MEMORY_KIB_MAX, HASH_PASSES,
    HASH_PASSES_MAX, PASSWORD_BYTES_MAX, PAUSE_MS, PAUSE_MS_MAX, VERIFICATIONS_MAX,
};

/// Runs long computations on a thread of their own.
pub type BlockingSpawner = Arc<dyn Fn(Work) + Send + Sync>;

pub type Work = Box<dyn FnOnce() + Send>;

/// Returns the argon2id hash of a password. The salt must be random.
pub fn hash(password: &[u8], salt: [u8; 16]) -> PasswordHash {
    let params = Params::new(HASH_MEMORY_KIB, HASH_PASSES, 1, None).expect("the limits are valid parameters");
    let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
    let hash = argon2.hash_password_with_salt(password, &salt).expect("the salt has a valid length");
    PasswordHash::new(&hash.to_string()).expect("it is shorter than the limit")
}

/// Checks a hash that a client made. A node must never spend more on a login than the limits allow.
pub fn parse_hash(text: &str) -> Result<PasswordHash, String> {
    let wrong = |why: &str| format!("not a valid argon2id hash in the PHC string format: {why}");
    let parsed = phc::PasswordHash::new(text).map_err(|error| wrong(&error.to_string()))?;
    let params = Params::try_from(&parsed).map_err(|error| wrong(&error.to_string()))?;
    if !text.starts_with("$argon2id$v=19$") || parsed.hash.is_none() || parsed.salt.is_none() {
        return Err(wrong("it needs the algorithm argon2id, version 19, a salt and a hash"));
    }
    if params.m_cost() > HASH_MEMORY_KIB_MAX || params.t_cost() > HASH_PASSES_MAX || params.p_cost() > 1 {
        return Err(format!(
            "the hash is too expensive: the limits are m={HASH_MEMORY_KIB_MAX}, t={HASH_PASSES_MAX}, p=1"
        ));
    }
    PasswordHash::new(text).ok_or_else(|| wrong("it is too long"))
}

/// Whether a password matches its hash, as it was sent or without a leading byte order mark.
///
/// A client that reads its password from a file can send that mark. A hash that version 0.2.0 made includes
/// it.
fn is_right(password: &[u8], hash: &PasswordHash) -> bool {
    let matches = |password| Argon2::default().verify_password(password, hash.as_str()).is_ok();
    let bare = text::file::without_mark(password);
    matches(password) || (bare != password && matches(bare))
}

/// Result of a verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Right,
    Wrong,
}

/// Answer to a login, as far as it is known without waiting.
pub enum PasswordCheck {
    Known(Verdict),
    /// The password must be hashed first.
    Unknown(Verification),
    /// This address has failed too often for this user. It may try again after this many milliseconds.
    Paused(i64),
    /// Too many other logins are being verified.
    Busy,
}

/// A password that is being verified. Dropping it does not stop the verification, because other connections
/// may wait for it.
pub struct Verification(watch::Receiver<Option<Verdict>>);

impl Verification {
    /// Waits for the result. If the node is stopping, the password counts as wrong.
    pub async fn finish(mut self) -> Verdict {
        let verdict = self.0.wait_for(Option::is_some).await;
        verdict.ok().and_then(|verdict| *verdict).unwrap_or(Verdict::Wrong)
    }
}

#[derive(Clone)]
pub(crate) struct Passwords(Arc<Inner>);

struct Inner {
    /// Random key of this process. Memory holds passwords only as hashes with it.
    key: [u8; 32],
    spawn_blocking: BlockingSpawner,
    known: Mutex<Known>,
}

/// SHA-256 of the key of the process, a user, the stored hash and the password that is tried. A change of the
/// stored hash so ends what is known of the old password.
type Fingerprint = [u8; 32];

#[derive(Default)]
struct Known {
    /// The last right password of each user.
    right: BTreeMap<UserName, Fingerprint>,
    /// The verifications that are queued or in progress.
    running: BTreeMap<Fingerprint, watch::Receiver<Option<Verdict>>>,
    queue: VecDeque<Job>,
    /// A thread works on the queue.
    is_working: bool,
    failures: BTreeMap<(UserName, IpAddr), Failures>,
}

struct Job {
    user: UserName,
    password: Vec<u8>,
    hash: PasswordHash,
    fingerprint: Fingerprint,
    verdict: watch::Sender<Option<Verdict>>,
}

#[derive(Clone, Copy, Default)]
struct Failures {
    count: u32,
    paused_until_ms: i64,
}

impl Passwords {
    /// Creates the cache of verified passwords. `key` must be random.
    pub(crate) fn new(key: [u8; 32], spawn_blocking: BlockingSpawner) -> Self {
        Self(Arc::new(Inner { key, spawn_blocking, known: Mutex::default() }))
    }

    /// Checks a password against the hash of its user.
    pub(crate) fn check(
        &self,
        user: &UserName,
        hash: &PasswordHash,
        password: &[u8],
        address: Option<IpAddr>,
        now_ms: i64,
    ) -> PasswordCheck {
        let fingerprint = self.fingerprint(user, hash, password);
        let mut known = self.0.known.lock();

        // The cache comes before the pause, so wrong passwords from the same address do not lock out a
        // client whose password is known.
        if known.right.get(user) == Some(&fingerprint) {
            return PasswordCheck::Known(Verdict::Right);
        }

        // Connections with the same credentials share one verification.
        if let Some(running) = known.running.get(&fingerprint) {
            return PasswordCheck::Unknown(Verification(running.clone()));
        }

        // A new verification costs CPU time and memory, so the limits apply from here on.
        if let Some(left_ms) = known.pause_of(user, address, now_ms) {
            return PasswordCheck::Paused(left_ms);
        }
        if password.len() > PASSWORD_BYTES_MAX {
            return PasswordCheck::Known(Verdict::Wrong);
        }
        if known.running.len() >= VERIFICATIONS_MAX {
            return PasswordCheck::Busy;
        }

        let (verdict, result) = watch::channel(None);
        known.running.insert(fingerprint, result.clone());
        known.queue.push_back(Job {
            user: user.clone(),
            password: password.to_vec(),
            hash: hash.clone(),
            fingerprint,
            verdict,
        });

        // One worker serves the whole queue. It takes the lock too, and a spawner may run it on this thread.
        let was_working = std::mem::replace(&mut known.is_working, true);
        drop(known);
        if !was_working {
            let inner = self.0.clone();
            (self.0.spawn_blocking)(Box::new(move || inner.work()));
        }
        PasswordCheck::Unknown(Verification(result))
    }

    /// Counts a wrong password. After [`FAILURES_BEFORE_PAUSE`] of them the address must pause, twice as
    /// long after each further one.
    pub(crate) fn failed(&self, user: &UserName, address: Option<IpAddr>, now_ms: i64) {
        let Some(address) = address else { return };
        let failing = (user.clone(), address);
        let failures = &mut self.0.known.lock().failures;

        // A full table drops the entries whose pause ended long ago. If it stays full, it takes no new one.
        if failures.len() >= FAILING_LOGINS_MAX {
            failures.retain(|_, failed| failed.paused_until_ms + PAUSE_MS_MAX > now_ms);
        }
        if failures.len() >= FAILING_LOGINS_MAX && !failures.contains_key(&failing) {
            return;
        }

        let failed = failures.entry(failing).or_default();
        failed.count = failed.count.saturating_add(1);

        // The limit on the doublings keeps the shift from overflowing.
        let doublings = failed.count.saturating_sub(FAILURES_BEFORE_PAUSE).min(16);
        let pause_ms = if failed.count < FAILURES_BEFORE_PAUSE { 0 } else { PAUSE_MS << doublings };
        failed.paused_until_ms = now_ms + pause_ms.min(PAUSE_MS_MAX);
    }

    /// Forgets the wrong passwords after a right one.
    pub(crate) fn succeeded(&self, user: &UserName, address: Option<IpAddr>) {
        if let Some(address) = address {
            self.0.known.lock().failures.remove(&(user.clone(), address));
        }
    }

    fn fingerprint(&self, user: &UserName, hash: &PasswordHash, password: &[u8]) -> Fingerprint {
        let mut digest = Sha256::new().chain_update(self.0.key);

        // With the lengths, user `ab` with password `c` differs from user `a` with password `bc`.
        for part in [user.as_str().as_bytes(), hash.as_str().as_bytes(), password] {
            digest.update(part.len().to_le_bytes());
            digest.update(part);
        }
        digest.finalize().into()
    }
}

impl Known {
    /// Returns the remaining pause in milliseconds. One above the maximum is ignored: the wall clock was set
    /// back.
    fn pause_of(&self, user: &UserName, address: Option<IpAddr>, now_ms: i64) -> Option<i64> {
        let failures = self.failures.get(&(user.clone(), address?))?;
        let left_ms = failures.paused_until_ms - now_ms;
        (1..=PAUSE_MS_MAX).contains(&left_ms).then_some(left_ms)
    }
}

impl Inner {
    /// Verifies the queued passwords one after the other, so that logins take at most one CPU core.
    fn work(&self) {
        loop {
            let Some(job) = self.next_job() else { return };
            let Job { user, password, hash, fingerprint, verdict } = job;
            let is_right = is_right(&password, &hash);

            // Both change under one lock, so a login in between cannot verify a right password again.
            let mut known = self.known.lock();
            known.running.remove(&fingerprint);
            if is_right {
                known.right.insert(user, fingerprint);
            }
            drop(known);

            verdict.send_replace(Some(if is_right { Verdict::Right } else { Verdict::Wrong }));
        }
    }

    /// Takes the next job. An empty queue marks the worker as stopped under the same lock, so a job that is
    /// queued later starts a new worker.
    fn next_job(&self) -> Option<Job> {
        let mut known = self.known.lock();
        let job = known.queue.pop_front();
        known.is_working = job.is_some();
        job
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    const ADDRESS: Option<IpAddr> = Some(IpAddr::V4(Ipv4Addr::LOCALHOST));

    fn user() -> UserName {
        "bot".parse().unwrap()
    }

    /// Returns a cache, the workers that it spawns, which the test must run, and their count.
    fn passwords() -> (Passwords, Arc<Mutex<Vec<Work>>>, Arc<AtomicUsize>) {
        let (works, count) = (Arc::new(Mutex::new(Vec::new())), Arc::new(AtomicUsize::new(0)));
        let (pending, counted) = (works.clone(), count.clone());
        let spawn_blocking: BlockingSpawner = Arc::new(move |work| {
            counted.fetch_add(1, Ordering::Relaxed);
            pending.lock().push(work);
        });
        (Passwords::new([7; 32], spawn_blocking), works, count)
    }

    #[test]
    fn right_password_is_hashed_once() {
        let (passwords, works, count) = passwords();
        let hash = hash(b"secret", [1; 16]);
        let check = || passwords.check(&user(), &hash, b"secret", ADDRESS, 0);

        // Ten thousand connections log in before the first verification is done.
        let waiting: Vec<_> = (0..10_000).map(|_| check()).collect();
        assert!(waiting.iter().all(|check| matches!(check, PasswordCheck::Unknown(_))));

        let work: Vec<_> = std::mem::take(&mut *works.lock());
        work.into_iter().for_each(|work| work());
        for check in waiting {
            let PasswordCheck::Unknown(Verification(verdict)) = check else { unreachable!("checked above") };
            assert_eq!(*verdict.borrow(), Some(Verdict::Right));
        }
        assert!(matches!(check(), PasswordCheck::Known(Verdict::Right)));
        // One worker has served them all.
        assert_eq!(count.load(Ordering::Relaxed), 1);

        // A new password makes the old one unknown again.
        let changed = super::hash(b"other", [2; 16]);
        let check = passwords.check(&user(), &changed, b"secret", ADDRESS, 0);
        assert!(matches!(check, PasswordCheck::Unknown(_)));
    }

    #[test]
    fn old_password_joins_no_running_verification() {
        let (passwords, works, _) = passwords();
        let hashes = [hash(b"old", [1; 16]), hash(b"new", [2; 16])];
        let checks = hashes.map(|hash| passwords.check(&user(), &hash, b"old", ADDRESS, 0));

        let work: Vec<_> = std::mem::take(&mut *works.lock());
        work.into_iter().for_each(|work| work());

        let verdicts = checks.map(|check| match check {
            PasswordCheck::Unknown(Verification(verdict)) => *verdict.borrow(),
            _ => None,
        });
        assert_eq!(verdicts, [Some(Verdict::Right), Some(Verdict::Wrong)]);
    }

    #[test]
    fn address_pauses_after_wrong_passwords_for_one_user() {
        let (passwords, ..) = passwords();
        let hash = PasswordHash::new("unused").unwrap();
        for _ in 0..FAILURES_BEFORE_PAUSE {
            assert!(!matches!(passwords.check(&user(), &hash, b"x", ADDRESS, 0), PasswordCheck::Paused(_)));
            passwords.failed(&user(), ADDRESS, 0);
        }
        assert!(matches!(passwords.check(&user(), &hash, b"y", ADDRESS, 0), PasswordCheck::Paused(PAUSE_MS)));
        assert!(!matches!(
            passwords.check(&user(), &hash, b"y", ADDRESS, PAUSE_MS),
            PasswordCheck::Paused(_)
        ));
        assert!(!matches!(passwords.check(&user(), &hash, b"z", None, 0), PasswordCheck::Paused(_)));
        let other = "other".parse().unwrap();
        assert!(!matches!(passwords.check(&other, &hash, b"z", ADDRESS, 0), PasswordCheck::Paused(_)));
    }

    #[test]
    fn expensive_and_foreign_hashes_are_refused() {
        let own = hash(b"secret", [1; 16]);
        assert_eq!(parse_hash(own.as_str()).as_ref(), Ok(&own));
        for (from, to) in
            [("m=19456", "m=1000000"), ("t=2", "t=100"), ("p=1", "p=4"), ("argon2id", "argon2i")]
        {
            assert!(parse_hash(&own.as_str().replace(from, to)).is_err(), "{to}");
        }
        assert!(parse_hash("secret").is_err());
    }
}
