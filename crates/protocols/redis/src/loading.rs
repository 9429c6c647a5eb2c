//! `SCRIPT LOAD` and `SCRIPT FLUSH`, which go through the log: a script whose load was acknowledged is found
//! on every node.
//!
//! If the group fails, or has no room for another script, the client gets an error. `EVAL` runs any script
//! without loading it.

use domain::{Action, Answer, Refusal, Script};

use crate::group::{Group, StateReader};
use crate::plan::Plan;
use crate::{Error, Failure, Reply};

// Every script that the engine accepts can be loaded.
const _: () = assert!(lua::limits::SOURCE_BYTES_MAX <= domain::limits::SCRIPT_BYTES_MAX);

pub(crate) enum Loading {
    Load(Script),
    Flush,
}

impl Loading {
    pub(crate) async fn execute<G: Group>(self, group: &G) -> Reply {
        self.try_execute(group).await.unwrap_or_else(Reply::Error)
    }

    async fn try_execute<G: Group>(self, group: &G) -> Result<Reply, Error> {
        // A script that is already loaded needs no log entry: clients load theirs at every start.
        if let Self::Load(script) = &self
            && group.read().await?.look(|view| view.scripts.contains(&script.sha()))
        {
            return Ok(sha_reply(script));
        }

        let result = group.propose(vec![self.action()]).await.pop().unwrap_or(Err(Failure::Unknown));
        if matches!((&self, &result), (Self::Flush, Ok(_))) {
            // Wait until this node has applied the flush. Scripts that it caches earlier would count as older
            // than the flush.
            let _ = group.read().await;
        }
        Ok(self.reply(result))
    }

    /// Turns this into a write of a transaction, which needs a log entry anyway.
    pub(crate) fn into_write(self) -> Plan {
        let actions = vec![self.action()];
        let reply = move |mut results: Vec<_>| self.reply(results.pop().unwrap_or(Err(Failure::Unknown)));
        Plan::Write { actions, reply: Box::new(reply) }
    }

    fn action(&self) -> Action {
        match self {
            Self::Load(script) => Action::LoadScript(script.clone()),
            Self::Flush => Action::FlushScripts,
        }
    }

    fn reply(&self, result: Result<Answer, Failure>) -> Reply {
        match (self, result) {
            (Self::Load(script), Ok(Answer::Changed(_))) => sha_reply(script),
            (Self::Flush, Ok(Answer::Count(_))) => Reply::OK,
            (_, Ok(Answer::Refused(Refusal::Full))) => Error::ScriptsFull.into(),
            (_, Ok(Answer::Refused(refusal))) => Error::refused("script", refusal).into(),
            (_, Ok(answer)) => Error::unexpected("script", &answer).into(),
            (_, Err(failure)) => Error::from(failure).into(),
        }
    }
}

fn sha_reply(script: &Script) -> Reply {
    Reply::text(script.sha().to_string())
}

#[cfg(test)]
mod tests {
    use domain::{Action, Script};

    use crate::Failure;
    use crate::options::Options;
    use crate::testing::Bench;

    /// SHA-1 of the script `return 1`.
    const SHA: &str = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";

    /// Loads the script through another node.
    fn load_elsewhere(bench: &Bench) {
        bench.model.apply(Action::LoadScript(Script::new(*b"return 1")));
    }

    #[test]
    fn script_loaded_elsewhere_is_found() {
        let mut bench = Bench::new(Options::default());
        assert!(bench.say(&format!("EVALSHA {SHA} 0")).starts_with("-NOSCRIPT"));
        assert_eq!(bench.say(&format!("SCRIPT EXISTS {SHA}")), r"*1\r\n:0\r\n");
        load_elsewhere(&bench);
        assert_eq!(bench.say(&format!("SCRIPT EXISTS {SHA}")), r"*1\r\n:1\r\n");
        for request in ["EVALSHA", "EVALSHA_RO"] {
            assert_eq!(bench.say(&format!("{request} {SHA} 0")), r":1\r\n");
        }
        for request in ["MULTI".to_owned(), format!("EVALSHA {SHA} 0"), "INCR n".to_owned()] {
            bench.say(&request);
        }
        assert_eq!(bench.say("EXEC"), r"*2\r\n:1\r\n:1\r\n");
    }

    #[test]
    fn loading_again_needs_no_entry() {
        let mut bench = Bench::new(Options::default());
        let expected = format!(r"$40\r\n{SHA}\r\n");
        assert_eq!(bench.say("SCRIPT LOAD \"return 1\""), expected);
        assert_eq!(bench.model.proposals(), [1]);
        assert_eq!(bench.say("SCRIPT LOAD \"return 1\""), expected);
        assert_eq!(bench.model.proposals(), [1]);
    }

    #[test]
    fn flush_elsewhere_clears_local_cache() {
        let mut bench = Bench::new(Options::default());
        bench.say("SCRIPT LOAD \"return 1\"");
        bench.eval("return 2", &[], &[]);
        bench.model.apply(Action::FlushScripts);
        let other = Script::new(*b"return 2").sha();
        assert_eq!(bench.say(&format!("SCRIPT EXISTS {SHA} {other}")), r"*2\r\n:0\r\n:0\r\n");
        for sha in [SHA, &other.to_string()] {
            assert!(bench.say(&format!("EVALSHA {sha} 0")).starts_with("-NOSCRIPT"));
        }
        bench.eval("return 2", &[], &[]);
        assert_eq!(bench.say(&format!("EVALSHA {other} 0")), r":2\r\n");
    }

    #[test]
    fn unknown_script_needs_quorum_for_noscript() {
        let mut bench = Bench::new(Options::default());
        bench.model.fail(Some(Failure::NoQuorum));
        for request in ["EVALSHA {} 0", "SCRIPT EXISTS {}", "SCRIPT LOAD \"return 1\"", "SCRIPT FLUSH"] {
            assert!(bench.say(&request.replace("{}", SHA)).starts_with("-LOADING"), "{request}");
        }
    }

    #[test]
    fn load_fails_beyond_script_limit() {
        let mut bench = Bench::new(Options::default());
        for number in 0..domain::limits::SCRIPTS_MAX {
            bench.model.apply(Action::LoadScript(Script::new(number.to_string().into_bytes())));
        }
        assert!(bench.say("SCRIPT LOAD \"return 1\"").starts_with("-OOM"));
        assert_eq!(bench.eval("return 1", &[], &[]), r":1\r\n");
        assert_eq!(bench.say("SCRIPT FLUSH"), r"+OK\r\n");
        assert!(bench.say("SCRIPT LOAD \"return 1\"").starts_with("$40"));
    }
}
