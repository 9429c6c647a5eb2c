//! Files and databases that a bot writes while they are read.

use std::io::{BufRead, BufReader, Lines, Write};
use std::process::{Child, ChildStderr, Command, Stdio};
use std::time::Duration;

use rusqlite::Connection;
use tempfile::TempDir;

use super::*;

/// Returns a watch of a file that does not exist yet, with the directory that must outlive it.
fn watched() -> (TempDir, Source) {
    let directory = tempfile::tempdir().unwrap();
    let file = LocalFile::new(&directory.path().join("state")).unwrap();
    (directory, Source::watch(file, false).unwrap())
}

/// Returns the number of rows in a version, as the next holder would find it.
fn rows_in(contents: &Contents) -> i64 {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("copy");
    fs::write(&path, &contents.bytes).unwrap();
    Connection::open(path).unwrap().query_row("SELECT count(*) FROM trades", [], |row| row.get(0)).unwrap()
}

/// A bot in a process of its own, because locks conflict only between processes. It does not wait for one.
struct Bot {
    process: Child,
    answers: Lines<BufReader<ChildStderr>>,
}

impl Bot {
    const DATABASE: &str = "STATE_FILE_TEST_DATABASE";

    /// Starts the running test again, which must call [`Bot::serve`] first.
    fn start(source: &Source, journal_mode: &str, locking_mode: &str) -> Self {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", std::thread::current().name().unwrap(), "--nocapture"]);
        command.env(Self::DATABASE, &source.file.path);
        let mut process =
            command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();

        let mut bot = Self { answers: BufReader::new(process.stderr.take().unwrap()).lines(), process };
        bot.run(&format!("PRAGMA locking_mode = {locking_mode}; PRAGMA journal_mode = {journal_mode}"));
        bot.run("PRAGMA cache_size = 1; CREATE TABLE IF NOT EXISTS trades (id)");
        bot
    }

    /// In the process of a bot, runs the statements of its input, and exits.
    fn serve() {
        let Some(path) = std::env::var_os(Self::DATABASE) else { return };
        let database = Connection::open(path).unwrap();
        database.busy_timeout(Duration::ZERO).unwrap();
        for statements in std::io::stdin().lines() {
            eprintln!("{:?}", database.execute_batch(&statements.unwrap()));
        }
        std::process::exit(0);
    }

    fn send(&mut self, statements: &str) {
        writeln!(self.process.stdin.as_mut().unwrap(), "{statements}").unwrap();
    }

    fn run(&mut self, statements: &str) {
        self.send(statements);
        assert_eq!(self.answers.next().unwrap().unwrap(), "Ok(())", "{statements}");
    }
}

impl Drop for Bot {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

const WITH_JOURNAL: [&str; 4] = ["wal", "delete", "truncate", "persist"];
const WITHOUT_JOURNAL: [&str; 2] = ["memory", "off"];
const LOCKING_MODES: [&str; 2] = ["normal", "exclusive"];

/// Two rows that exceed the bot's cache, so that pages reach the disk before their commit.
const LARGE_ROWS: &str = "INSERT INTO trades VALUES (randomblob(60000)), (randomblob(60000))";

/// The first bot is killed in a transaction, and the second one finds its files.
#[test]
fn only_commits_change_a_database() {
    Bot::serve();
    for (journal, locking) in WITH_JOURNAL.into_iter().flat_map(|mode| LOCKING_MODES.map(|it| (mode, it))) {
        let (_directory, mut source) = watched();
        let rows = |source: &mut Source| rows_in(&source.read().unwrap().unwrap());

        let mut bot = Bot::start(&source, journal, locking);
        bot.run("INSERT INTO trades VALUES (1)");
        assert!(source.has_changed().unwrap() && !source.has_changed().unwrap(), "{journal} {locking}");

        bot.run(&format!("BEGIN; {LARGE_ROWS}"));
        assert!(!matches!(source.has_changed(), Ok(true)), "{journal} {locking}");
        assert_eq!(rows(&mut source), 1, "{journal} {locking}");

        bot.run("COMMIT");
        assert!(source.has_changed().unwrap(), "{journal} {locking}");
        assert_eq!(rows(&mut source), 3, "{journal} {locking}");

        bot.run(&format!("BEGIN; DELETE FROM trades; {LARGE_ROWS}"));
        drop(bot);
        assert_eq!(rows(&mut source), 3, "{journal} {locking}");

        Bot::start(&source, journal, locking).run("INSERT INTO trades VALUES (4)");
        assert!(source.has_changed().unwrap(), "{journal} {locking}");
        assert_eq!(rows(&mut source), 4, "{journal} {locking}");
    }
}

/// Each commit adds two rows, and the log of a database is begun anew every few commits.
#[test]
fn reads_fail_no_commit() {
    const COMMITS: i64 = 60;

    Bot::serve();
    let journal_modes = WITH_JOURNAL.into_iter().chain(WITHOUT_JOURNAL);
    for (journal, locking) in journal_modes.flat_map(|mode| LOCKING_MODES.map(|it| (mode, it))) {
        let (_directory, mut source) = watched();
        let mut bot = Bot::start(&source, journal, locking);
        bot.run("PRAGMA wal_autocheckpoint = 8; PRAGMA synchronous = OFF; PRAGMA cache_size = 1000");

        let mut rows = 0;
        while rows < 2 * COMMITS {
            let burst = 10;
            (0..burst)
                .for_each(|_| bot.send("INSERT INTO trades VALUES (randomblob(3000)), (randomblob(3000))"));

            let committed = rows + 2 * burst;
            let began = Instant::now();
            while rows < committed {
                let seen = rows_in(&source.read().unwrap().unwrap());
                assert!(seen >= rows && seen % 2 == 0, "{journal} {locking}: {seen} rows after {rows}");
                assert!(
                    began.elapsed() < Duration::from_secs(20),
                    "{journal} {locking}: a commit has failed"
                );
                rows = seen;
            }
        }
    }
}

/// A change claims the orders before it, so a bot's mere end must not count as one.
#[test]
fn checkpoint_is_no_change() {
    for ending in ["", "PRAGMA wal_checkpoint", "PRAGMA wal_checkpoint(TRUNCATE)"] {
        let (_directory, mut source) = watched();
        let bot = Connection::open(&source.file.path).unwrap();
        bot.execute_batch("PRAGMA journal_mode = wal; CREATE TABLE trades (id)").unwrap();
        assert!(source.has_changed().unwrap(), "{ending}");

        bot.execute_batch(ending).unwrap();
        assert!(!matches!(source.has_changed(), Ok(true)), "{ending}");
        drop(bot);
        assert!(!source.has_changed().unwrap(), "{ending}");
    }
}

/// The bot opens its database for each change, so the log is gone before anybody has read it.
#[test]
fn commit_outlasts_its_log() {
    let (_directory, mut source) = watched();
    let path = source.file.path.clone();
    let commit = |statements| Connection::open(&path).unwrap().execute_batch(statements).unwrap();

    commit("PRAGMA journal_mode = wal; CREATE TABLE trades (id)");
    assert!(source.has_changed().unwrap());
    commit("SELECT * FROM trades");
    assert!(!source.has_changed().unwrap());

    commit("INSERT INTO trades VALUES (1)");
    assert!(source.has_changed().unwrap());
    assert_eq!(rows_in(&source.read().unwrap().unwrap()), 1);
}

/// `nocase` and `abs` get other names, which only the bot would know.
#[test]
fn sound_database_of_any_schema_is_read() {
    for schema in [
        "CREATE VIRTUAL TABLE trades USING fts5(id)",
        "CREATE TABLE trades (id TEXT COLLATE nocase); CREATE INDEX by_id ON trades (id)",
        "CREATE TABLE trades (id TEXT COLLATE nocase PRIMARY KEY) WITHOUT ROWID",
        "CREATE TABLE trades (id CHECK (abs(id) > 0))",
        "CREATE TABLE trades (id, size AS (abs(id)) NOT NULL); CREATE INDEX by_size ON trades (abs(id))",
        "CREATE TABLE trades (id CHECK (id < 0)); PRAGMA ignore_check_constraints = on",
    ] {
        let (_directory, mut source) = watched();
        let bot = Connection::open(&source.file.path).unwrap();
        bot.execute_batch(schema).unwrap();
        for id in 1..=3 {
            bot.execute("INSERT INTO trades (id) VALUES (?)", [id]).unwrap();
            source.read().unwrap();
        }

        let renamed = "replace(replace(sql, 'nocase', 'own_order'), 'abs(', 'own_size(')";
        bot.execute_batch(&format!("PRAGMA writable_schema = on; UPDATE sqlite_schema SET sql = {renamed}"))
            .unwrap();
        let mut bytes = source.read().unwrap().unwrap().bytes;
        assert_eq!(bytes, fs::read(&source.file.path).unwrap(), "{schema}");

        bytes[4096..].fill(0xff);
        fs::write(&source.file.path, bytes).unwrap();
        assert!(matches!(source.read(), Err(Error::Damaged { .. })), "{schema}");
    }
}

#[test]
fn database_is_as_large_as_its_last_commit() {
    let (_directory, mut source) = watched();
    let bot = Connection::open(&source.file.path).unwrap();
    bot.execute_batch("PRAGMA journal_mode = wal; PRAGMA synchronous = OFF; CREATE TABLE trades (id)")
        .unwrap();

    bot.execute("INSERT INTO trades VALUES (zeroblob(?))", [FILES_BYTES_MAX as i64]).unwrap();
    assert!(matches!(source.read(), Err(Error::TooLarge { .. })));

    bot.execute_batch("PRAGMA wal_autocheckpoint = 0; DELETE FROM trades; VACUUM").unwrap();
    assert!(source.file.length().unwrap() > Some(FILES_BYTES_MAX));
    assert_eq!(rows_in(&source.read().unwrap().unwrap()), 0);
}

#[test]
fn deleted_file_is_an_error() {
    let (_directory, mut source) = watched();
    assert!(source.read().unwrap().is_none());
    fs::write(&source.file.path, "levels").unwrap();
    assert!(source.has_changed().unwrap() && source.read().unwrap().is_some());

    fs::remove_file(&source.file.path).unwrap();
    assert!(source.has_changed().unwrap());
    assert!(matches!(source.read(), Err(Error::Gone { .. })));

    fs::write(&source.file.path, "again").unwrap();
    assert_eq!(source.read().unwrap().unwrap().bytes, b"again");
}

#[test]
fn other_file_changes_when_closed_or_renamed() {
    let (directory, mut source) = watched();
    let mut open = fs::File::create(&source.file.path).unwrap();
    open.write_all(b"half").unwrap();
    assert!(!source.has_changed().unwrap());
    assert!(source.read().unwrap_err().to_string().contains("keeps writing"));

    // The death of the bot would close the file too, so it is whole only if the bot lives on.
    drop(open);
    assert!(source.has_changed().unwrap() && source.depends_on_bot());

    // A file that is renamed into place is whole in any case.
    fs::write(directory.path().join("next"), "whole").unwrap();
    assert!(!source.has_changed().unwrap());
    fs::rename(directory.path().join("next"), &source.file.path).unwrap();
    assert!(source.has_changed().unwrap() && !source.depends_on_bot());
    assert_eq!(source.read().unwrap().unwrap().bytes, b"whole");
}

/// Overwrites a database from its header on, or from its second page on, where the header still looks
/// sound.
#[test]
fn damaged_database_is_not_read() {
    for damaged_from in [0, 4096] {
        let (_directory, mut source) = watched();
        Connection::open(&source.file.path).unwrap().execute_batch("CREATE TABLE trades (id)").unwrap();
        let mut bytes = source.read().unwrap().unwrap().bytes;

        bytes[damaged_from..].fill(0xff);
        fs::remove_file(&source.file.path).unwrap();
        fs::write(&source.file.path, bytes).unwrap();
        assert!(matches!(source.read(), Err(Error::Damaged { .. })), "from byte {damaged_from}");
    }
}

#[test]
fn file_is_read_up_to_the_limit() {
    let (_directory, mut source) = watched();
    let path = source.file.path.clone();
    let resize = |bytes: usize| fs::File::create(&path).unwrap().set_len(bytes as u64).unwrap();

    resize(FILES_BYTES_MAX);
    assert_eq!(source.read().unwrap().unwrap().bytes.len(), FILES_BYTES_MAX);
    resize(FILES_BYTES_MAX + 1);
    assert!(matches!(source.read(), Err(Error::TooLarge { .. })));
}
