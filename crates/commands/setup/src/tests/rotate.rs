//! The rotation of tokens, against a model of the cluster.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs;

use access::token::hex_hash_of;
use anyhow::Result;
use node::host::wall_ms;
use wire::v1;

use super::machine::Host;
use super::{Desk, assert_has, parse, refused};
use crate::disk::{STEPS_LEFT, step};
use crate::folder::Folder;
use crate::report::Report;
use crate::tokens::Cluster;
use crate::{SetupCommand, block_on};

/// Each user with the file of its token.
const LOGINS: [(&str, &str); 3] =
    [("admin", "operator/admin.token"), ("backup", "backup/backup.token"), ("grid", "bots/grid/token")];

const MINUTE_MS: i64 = 60_000;
const DAY_MS: i64 = 86_400_000;

#[derive(Default)]
pub(super) struct Model {
    users: Vec<v1::User>,
    /// Each token by its text.
    tokens: RefCell<BTreeMap<String, v1::AccessToken>>,
    last_id: Cell<u64>,
    /// The time of each token's last use, by its id.
    uses: RefCell<BTreeMap<u64, i64>>,
    /// The clock of these uses. Only the test moves it.
    clock_ms: Cell<i64>,
    node_b: Cell<Condition>,
}

#[derive(Clone, Copy, Default)]
enum Condition {
    #[default]
    Running,
    /// It has started at this time of the model's clock.
    Restarted(i64),
    /// It reports no uses of tokens.
    Older,
    Down,
    /// It is down and no member any more, which only node c has yet to learn.
    Removed,
}

impl Model {
    /// Returns the cluster of a folder with the bot `grid`.
    pub(super) fn of(desk: &Desk) -> Self {
        let users = LOGINS.map(|(name, _)| v1::User { name: name.into(), ..Default::default() });
        let model = Self { users: users.into(), ..Self::default() };
        for (user, file) in LOGINS {
            model.add(user, &desk.read(file), None);
        }
        model
    }

    pub(super) fn add(&self, user: &str, token: &str, expires_ms: Option<i64>) -> u64 {
        self.last_id.set(self.last_id.get() + 1);
        let id = self.last_id.get();
        let issued =
            v1::AccessToken { id, user: user.into(), issued_ms: wall_ms(), expires_ms, ..Default::default() };
        self.tokens.borrow_mut().insert(token.trim().to_owned(), issued);
        id
    }

    pub(super) fn rotate(&self, desk: &Desk, flags: &str) -> Result<Report> {
        let SetupCommand::Rotate(rotate) = parse(&format!("rotate unused {flags}"))? else {
            unreachable!("the line begins with rotate")
        };
        block_on(rotate.on(&Folder::open(&desk.path(""))?, self))
    }

    /// Finishes a rotation after a day in which no client has used a token.
    pub(super) fn finish(&self, desk: &Desk, flags: &str) -> Result<Report> {
        self.pass(DAY_MS);
        self.rotate(desk, &format!("--finish --yes {flags}"))
    }

    /// Fails unless the cluster has the folder's tokens, and no other.
    #[track_caller]
    pub(super) fn assert_has_only_tokens_of(&self, desk: &Desk) {
        assert!(self.accepts(&tokens_of(desk)));
        assert_eq!(self.tokens.borrow().len(), LOGINS.len());
    }

    /// Returns the life of each of the folder's tokens, rounded to days.
    fn days_of_life(&self, desk: &Desk) -> [Option<i64>; 3] {
        let tokens = self.tokens.borrow();
        tokens_of(desk).map(|text| {
            let token = &tokens[text.trim()];
            token.expires_ms.map(|expires_ms| (expires_ms - token.issued_ms + DAY_MS / 2) / DAY_MS)
        })
    }

    fn pass(&self, ms: i64) {
        self.clock_ms.set(self.clock_ms.get() + ms);
    }

    /// Notes a use of a token.
    fn present(&self, token: &str) {
        if let Some(token) = self.tokens.borrow().get(token.trim()) {
            self.uses.borrow_mut().insert(token.id, self.clock_ms.get());
        }
    }

    /// Returns the status of a node that has run for ever.
    fn status(&self, id: u64, ahead_ms: i64, earlier_ms: i64) -> v1::StatusResponse {
        let member = |(id, name): (u64, &str)| v1::Member {
            id,
            name: name.into(),
            api: format!("{name}:7101"),
            ..Default::default()
        };
        let members = Vec::from([(1, "a"), (2, "b"), (3, "c")].map(member));
        let member = members.iter().find(|member| member.id == id).cloned();
        let node = v1::NodeStatus { member, applied: 100, uptime_ms: u64::MAX, ..Default::default() };

        let used = |(id, at_ms): (&u64, &i64)| v1::TokenUse {
            id: *id,
            last_unix_ms: at_ms + ahead_ms - earlier_ms,
            ..Default::default()
        };
        let tokens = self.uses.borrow().iter().map(used).collect();
        let at_unix_ms = self.clock_ms.get() + ahead_ms;
        let records = v1::SafeguardRecords { at_unix_ms, tokens, ..Default::default() };
        v1::StatusResponse { node: Some(node), members, safeguards: Some(records), ..Default::default() }
    }

    fn accepts(&self, tokens: &[String]) -> bool {
        tokens.iter().all(|token| self.tokens.borrow().contains_key(token.trim()))
    }
}

/// A change can be interrupted before it is made, and before its answer arrives.
impl Cluster for Model {
    fn user(&self, name: &str) -> Option<&v1::User> {
        self.users.iter().find(|user| user.name == name)
    }

    async fn tokens(&self) -> Result<Vec<v1::AccessToken>> {
        Ok(self.tokens.borrow().values().cloned().collect())
    }

    async fn id_of(&self, user: &str, token: &str) -> Result<Option<u64>> {
        self.present(token);
        let is_valid = |token: &&v1::AccessToken| {
            token.user == user && token.expires_ms.is_none_or(|end| end > wall_ms())
        };
        Ok(self.tokens.borrow().get(token.trim()).filter(is_valid).map(|token| token.id))
    }

    async fn issue(&self, user: &str, token: &str, expires_ms: Option<i64>) -> Result<u64> {
        step()?;
        let id = self.add(user, token, expires_ms);
        step()?;
        Ok(id)
    }

    async fn revoke(&self, id: u64) -> Result<()> {
        step()?;
        self.tokens.borrow_mut().retain(|_, token| token.id != id);
        Ok(step()?)
    }

    /// Node c lags. Its clock is a week ahead, and it has seen each token a day earlier.
    async fn statuses(&self) -> Result<Vec<v1::StatusResponse>> {
        let mut a = self.status(1, 0, 0);
        let mut b = self.status(2, 0, 0);
        let mut c = self.status(3, 7 * DAY_MS, DAY_MS);
        c.node.as_mut().unwrap().applied -= 1;

        match self.node_b.get() {
            Condition::Running => {}
            Condition::Restarted(at_ms) => {
                b.node.as_mut().unwrap().uptime_ms = self.clock_ms.get().abs_diff(at_ms);
            }
            Condition::Older => b.safeguards = None,
            Condition::Down => return Ok(vec![a, c]),
            Condition::Removed => {
                a.members.remove(1);
                return Ok(vec![a, c]);
            }
        }
        Ok(vec![a, b, c])
    }
}

fn tokens_of(desk: &Desk) -> [String; 3] {
    LOGINS.map(|(_, file)| desk.read(file))
}

fn desk_with_bot() -> (Desk, Model) {
    let desk = Desk::created();
    desk.add_bot("grid");
    let cluster = Model::of(&desk);
    (desk, cluster)
}

/// Each attempt is killed one step later than the one before, until one succeeds.
#[test]
fn killed_rotation_locks_nobody_out() {
    let (desk, cluster) = desk_with_bot();
    let old = tokens_of(&desk);
    for flags in ["", "--finish --idle 0s --yes"] {
        for steps in 0.. {
            STEPS_LEFT.set(steps);
            let result = cluster.rotate(&desk, flags);
            STEPS_LEFT.set(usize::MAX);

            assert!(cluster.accepts(&tokens_of(&desk)), "{flags}, killed after {steps} steps");
            assert!(!flags.is_empty() || cluster.accepts(&old), "killed after {steps} steps");
            match result {
                Ok(_) => break,
                failed => assert_has(&refused(failed), "interrupted by the test"),
            }
        }
        assert!(!cluster.rotate(&desk, flags).unwrap().changed);
    }

    cluster.assert_has_only_tokens_of(&desk);
    assert!(desk.files().values().all(|text| old.iter().all(|token| !text.contains(token.trim()))));
    for token in &tokens_of(&desk)[..2] {
        assert_has(&desk.read("c/node.toml"), &hex_hash_of(token.trim()));
    }
}

#[test]
fn machines_take_rotated_tokens() {
    let (desk, cluster) = desk_with_bot();
    let host = Host::new();
    let parts = ["a", "operator", "bots/grid"];
    for part in parts {
        host.install(&desk, part).unwrap();
    }
    host.give_data(1);
    let copy = desk.copy();

    cluster.rotate(&desk, "").unwrap();
    let restarts = parts.map(|part| host.install(&desk, part).unwrap().restart_needed);
    assert_eq!(restarts, [false, false, true]);

    let installed = Vec::from_iter(host.files().into_values());
    assert!(tokens_of(&desk).iter().all(|token| installed.contains(token)));
    assert!(tokens_of(&copy).iter().all(|token| !installed.contains(token)));
    for part in ["a", "operator", "operator --no-backups", "backup", "bots/grid"] {
        host.assert_refuses(&copy, part, "OLDER_COPY");
    }
}

/// One puller has its new folder. The other one ran before it, and is due again within an hour.
#[test]
fn finish_spares_token_of_second_puller() {
    let (desk, cluster) = desk_with_bot();
    let old = desk.read("backup/backup.token");
    cluster.rotate(&desk, "").unwrap();

    cluster.pass(DAY_MS);
    cluster.present(&old);
    cluster.pass(70 * MINUTE_MS - 1);
    cluster.present(&desk.read("backup/backup.token"));
    let refusal = refused(cluster.rotate(&desk, "--finish --yes"));
    assert_has(&refusal, "unused for 1h 10m, but token 2 of backup was used 1h 9m 59s ago; nothing");
    assert_has(&refusal, "repeat this command in 1s");

    cluster.pass(1);
    cluster.rotate(&desk, "--finish --yes").unwrap();
    cluster.assert_has_only_tokens_of(&desk);
}

/// The standby was restarted without its new folder.
#[test]
fn short_idle_time_spares_running_bot() {
    let (desk, cluster) = desk_with_bot();
    let [old_admin, _, old_bot] = tokens_of(&desk);
    cluster.rotate(&desk, "").unwrap();
    let finish = || cluster.rotate(&desk, "--finish --idle 10s --yes");

    cluster.pass(MINUTE_MS);
    cluster.present(&old_bot);
    cluster.pass(5_000);
    assert_has(&refused(finish()), "but token 3 of grid was used 5s ago; nothing");

    cluster.pass(5_000);
    cluster.present(&old_admin);
    finish().unwrap();
    cluster.assert_has_only_tokens_of(&desk);
}

#[test]
fn unknown_uses_stop_finish() {
    let causes = [
        (Condition::Older, "unknown: node b does not report the use of its tokens; nothing"),
        (Condition::Down, "unknown: node b at b:7101 does not answer; nothing"),
    ];
    for (condition, cause) in causes {
        let (desk, cluster) = desk_with_bot();
        let old = tokens_of(&desk);
        cluster.node_b.set(condition);
        cluster.rotate(&desk, "").unwrap();

        let refusal = refused(cluster.finish(&desk, ""));
        assert_has(&refusal, cause);
        assert_has(&refusal, "add --idle 0s");
        assert!(cluster.accepts(&old));

        cluster.finish(&desk, "--idle 0s").unwrap();
        cluster.assert_has_only_tokens_of(&desk);
    }
}

#[test]
fn finish_needs_no_removed_node() {
    let (desk, cluster) = desk_with_bot();
    cluster.rotate(&desk, "").unwrap();
    cluster.node_b.set(Condition::Down);
    assert_has(&refused(cluster.finish(&desk, "")), "--node b=HOST` or `tenure member remove 2`");

    cluster.node_b.set(Condition::Removed);
    cluster.finish(&desk, "").unwrap();
    cluster.assert_has_only_tokens_of(&desk);
}

/// No node remembers a use in the last day.
#[test]
fn idle_time_begins_again_at_restart() {
    let (desk, cluster) = desk_with_bot();
    cluster.rotate(&desk, "").unwrap();
    cluster.pass(DAY_MS);
    cluster.node_b.set(Condition::Restarted(cluster.clock_ms.get()));

    cluster.pass(70 * MINUTE_MS - 1);
    let refusal = refused(cluster.rotate(&desk, "--finish --yes"));
    assert_has(&refusal, "but earlier uses are unknown at node b, which started 1h 9m 59s ago; nothing");
    assert_has(&refusal, "next: repeat this command in 1s");
    assert_has(&refusal, "add --idle 10s");

    cluster.pass(1);
    cluster.rotate(&desk, "--finish --yes").unwrap();
    cluster.assert_has_only_tokens_of(&desk);
}

#[test]
fn foreign_token_stays_valid() {
    let (desk, cluster) = desk_with_bot();
    cluster.add("admin", "of the console", None);
    cluster.add("admin", "expired", Some(1));
    cluster.rotate(&desk, "").unwrap();

    assert_has(&cluster.finish(&desk, "").unwrap().notes.join("\n"), "token 4 of admin stays valid");
    assert!(cluster.accepts(&["of the console".into()]) && !cluster.accepts(&["expired".into()]));
    cluster.finish(&desk, "--others").unwrap();
    cluster.assert_has_only_tokens_of(&desk);
}

#[test]
fn pasted_token_is_revoked() {
    let (desk, cluster) = desk_with_bot();
    cluster.add("admin", "tenure_pasted", None);
    fs::write(desk.path("operator/admin.token"), "\u{200b}tenure_pasted\u{a0}\r").unwrap();

    cluster.rotate(&desk, "").unwrap();
    cluster.finish(&desk, "").unwrap();
    cluster.assert_has_only_tokens_of(&desk);
}

#[test]
fn expiring_token_is_replaced() {
    let (desk, cluster) = desk_with_bot();
    cluster.rotate(&desk, "--expires 1h").unwrap();
    assert!(!cluster.rotate(&desk, "--expires 1h").unwrap().changed);

    // The rotation was never finished, and its tokens are about to expire.
    cluster.tokens.borrow_mut().values_mut().for_each(|token| token.issued_ms -= 90 * DAY_MS);
    assert!(cluster.rotate(&desk, "--expires 90d").unwrap().changed);
    assert!(!cluster.rotate(&desk, "").unwrap().changed);
    assert!(cluster.rotate(&desk, "--expires never").unwrap().changed);
    assert_eq!(cluster.days_of_life(&desk), [None; 3]);
}

#[test]
fn new_token_lives_like_its_predecessor() {
    let (desk, cluster) = desk_with_bot();
    let rotate = |flags: &str| {
        cluster.rotate(&desk, flags).unwrap();
        cluster.finish(&desk, "--others").unwrap();
        cluster.days_of_life(&desk)
    };

    // A token that the folder never had sets no life.
    cluster.add("admin", "of the console", Some(wall_ms() + 7 * DAY_MS));
    assert_eq!(rotate(""), [None; 3]);
    assert_eq!(rotate("--expires 90d"), [Some(90); 3]);
    assert_eq!(rotate(""), [Some(90); 3]);

    // All tokens expire. The operator gets one without an expiry on a node, as for a rebuild.
    for token in cluster.tokens.borrow_mut().values_mut() {
        token.issued_ms -= 100 * DAY_MS;
        token.expires_ms = token.expires_ms.map(|expires_ms| expires_ms - 100 * DAY_MS);
    }
    cluster.add("admin", "tenure_from_socket", None);
    fs::write(desk.path("operator/admin.token"), "tenure_from_socket").unwrap();
    assert_eq!(rotate(""), [Some(90); 3]);

    // A bot's token begins to expire only on request.
    cluster.tokens.borrow_mut().get_mut(desk.read("bots/grid/token").trim()).unwrap().expires_ms = None;
    assert_eq!(rotate(""), [Some(90), Some(90), None]);

    assert_eq!(rotate("--expires never"), [None; 3]);
    assert_eq!(rotate(""), [None; 3]);
}

#[test]
fn restored_tokens_are_revoked_again() {
    let (desk, cluster) = desk_with_bot();
    let backup = cluster.tokens.borrow().clone();
    cluster.rotate(&desk, "").unwrap();
    cluster.finish(&desk, "").unwrap();

    // A restore adds the tokens of the first users, but not those of bots.
    cluster.tokens.replace(backup);
    for (user, file) in &LOGINS[..2] {
        cluster.add(user, &desk.read(file), None);
    }
    assert_has(&refused(cluster.finish(&desk, "")), "no new, valid token of grid");
    cluster.rotate(&desk, "").unwrap();
    cluster.finish(&desk, "").unwrap();
    cluster.assert_has_only_tokens_of(&desk);
}

#[test]
fn puller_of_release_stays_first_admin() {
    let (desk, cluster) = desk_with_bot();
    desk.edit(
        "a/node.toml",
        "\n[access.first_users]\nbackup = { role = \"backup\", token_sha256 =",
        "backup =",
    );
    desk.edit("a/node.toml", "\" }\n# The user", "\"\n\n[access.first_users]\n# The user");
    cluster.rotate(&desk, "").unwrap();

    let hash = hex_hash_of(desk.read("backup/backup.token").trim());
    assert_has(&desk.read("a/node.toml"), &format!("\nbackup = \"{hash}\""));
    assert_has(&desk.read("b/node.toml"), &format!("role = \"backup\", token_sha256 = \"{hash}\""));
}
