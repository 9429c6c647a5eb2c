//! Decides whether a bot starts with the file on its machine, or with the cluster's version. Without I/O.
//!
//! A marker and a head of one lineage are ordered by their tokens, which grow with every grant, also across a
//! *restore* of the cluster from a backup.

use crate::local::Marker;
use crate::version::Head;

/// The contents with which a bot starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Choice {
    /// The file on this machine.
    Local,
    /// The cluster's version. A file on this machine is set aside.
    Cluster,
    /// No file: the bot creates it.
    Empty,
}

/// A case that only an operator can decide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// The cluster has never seen the local file, and has another.
    UnknownFile,
    /// No file exists, and a bot without one would not know its position.
    NoFile,
    /// The cluster's version is that of a backup. Only the last holder's machine knows whether there is a
    /// newer one.
    Outdated,
}

/// The inputs of the decision about one file.
pub(crate) struct Facts<'a> {
    /// Whether this machine has the file.
    pub(crate) has_file: bool,
    pub(crate) marker: Option<&'a Marker>,
    /// `None` if the cluster has no version.
    pub(crate) head: Option<&'a Head>,
    /// Whether the strategy has a position, which a bot without its file would not know.
    pub(crate) has_position: bool,
    /// Every token from before the last restore is below this.
    pub(crate) token_min: u64,
}

/// Returns the contents with which the bot starts, or the reason why an operator must decide.
pub(crate) fn choose(
    Facts { has_file, marker, head, has_position, token_min }: Facts<'_>,
) -> Result<Choice, Doubt> {
    // Before the last restore this machine has seen a newer version than the cluster has now. Another machine
    // may still have that one.
    let newest_seen = marker.map_or(0, |marker| marker.newest_seen);
    if newest_seen < token_min && head.map_or(0, |head| head.token) < newest_seen {
        return Err(Doubt::Outdated);
    }

    // The token of this machine counts only if its file and the cluster's version have one origin. `None` is
    // below every token.
    let own_token = match (marker, head) {
        (Some(marker), Some(head)) if marker.lineage == head.lineage => Some(marker.token),
        _ => None,
    };

    match (has_file, head) {
        // The cluster's version has another lineage, or the file has no marker.
        (true, Some(_)) if own_token.is_none() => Err(Doubt::UnknownFile),
        // No later holder has saved a version, so the local file is at least as new.
        (true, Some(head)) if own_token >= Some(head.token) => Ok(Choice::Local),
        (true, None) => Ok(Choice::Local),
        // No holder has saved a version since the restore, so the cluster's is that of the backup. With it
        // the bot would repeat the trades since then. An operator's choice gives the marker the head's token,
        // and passes.
        (_, Some(head)) if head.token < token_min && own_token < Some(head.token) => Err(Doubt::Outdated),
        (_, Some(_)) => Ok(Choice::Cluster),
        (false, None) if has_position && !marker.is_some_and(|marker| marker.may_be_absent) => {
            Err(Doubt::NoFile)
        }
        (false, None) => Ok(Choice::Empty),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::version::{Contents, Upload};

    fn marker(lineage: &str, token: u64) -> Marker {
        Marker { lease: "trend".into(), lineage: lineage.into(), token, may_be_absent: false, newest_seen: 0 }
    }

    /// The cluster's version has the lineage "first" and the token 20. After the restore, tokens begin at
    /// 100.
    #[test]
    fn local_file_must_continue_the_version() {
        let contents = Contents { bytes: Vec::new(), is_database: false, mode: 0o600 };
        let head = Upload::plan("file", None, &contents, ("first", 20)).head;
        let choice = |has_file, marker: Option<Marker>, token_min| {
            choose(Facts {
                has_file,
                marker: marker.as_ref(),
                head: Some(&head),
                has_position: false,
                token_min,
            })
        };
        let with_file = |marker| choice(true, marker, 0);
        let after_restore = |has_file, marker| choice(has_file, marker, 100);

        assert_eq!(with_file(Some(marker("first", 20))), Ok(Choice::Local), "a restart on the same machine");
        assert_eq!(with_file(Some(marker("first", 30))), Ok(Choice::Local), "a restore of the cluster");
        assert_eq!(
            with_file(Some(marker("first", 10))),
            Ok(Choice::Cluster),
            "a later holder has overtaken it"
        );
        assert_eq!(with_file(Some(marker("other", 30))), Err(Doubt::UnknownFile));
        assert_eq!(with_file(None), Err(Doubt::UnknownFile));

        let overtaken_since = Marker { newest_seen: 30, ..marker("first", 20) };
        assert_eq!(after_restore(true, Some(marker("first", 20))), Ok(Choice::Local), "the last holder");
        assert_eq!(after_restore(true, Some(overtaken_since)), Err(Doubt::Outdated));
        assert_eq!(after_restore(true, Some(marker("first", 10))), Err(Doubt::Outdated));
        assert_eq!(after_restore(false, None), Err(Doubt::Outdated), "a standby that has only waited");
        assert_eq!(
            after_restore(false, Some(marker("first", 20))),
            Ok(Choice::Cluster),
            "an operator's choice"
        );
    }

    /// Neither this machine nor the cluster has the file. With a position, the bot starts only if an operator
    /// has allowed that.
    #[test]
    fn position_needs_a_file_or_a_decision() {
        let choice = |has_position, marker: Option<Marker>| {
            choose(Facts { has_file: false, marker: marker.as_ref(), head: None, has_position, token_min: 0 })
        };

        assert_eq!(choice(false, None), Ok(Choice::Empty));
        assert_eq!(choice(true, Some(marker("first", 20))), Err(Doubt::NoFile));
        assert_eq!(
            choice(true, Some(Marker { may_be_absent: true, ..marker("first", 20) })),
            Ok(Choice::Empty)
        );
    }
}
