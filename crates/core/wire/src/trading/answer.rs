//! Conversions of answers to trading commands.

use domain::trading::command::TradingAnswer;
use domain::trading::configuration::{Problem, Revision};
use domain::trading::switch::SwitchResult;

use crate::error::{enum_of, required_field, u128_of};
use crate::log::trading_answer::Answer as Kind;
use crate::record::u128_bytes;
use crate::{DecodeError, log};

impl From<&TradingAnswer> for log::TradingAnswer {
    fn from(answer: &TradingAnswer) -> Self {
        let problem = |Problem { at, what }: &Problem| log::Problem { at: at.into(), what: what.into() };
        let kind = match answer {
            TradingAnswer::Configured { changes, revision } => {
                Kind::Configured(log::Configured { changes: *changes, revision: u128_bytes(revision.0) })
            }
            TradingAnswer::Misconfigured { problems } => {
                Kind::Misconfigured(log::Problems { problems: problems.iter().map(problem).collect() })
            }
            TradingAnswer::Switched(switched) => Kind::Switched(log::Switched::from(*switched).into()),
            // These three refusals are stored as values of the enum `Switched` too.
            TradingAnswer::Unknown => Kind::Switched(log::Switched::Unknown.into()),
            TradingAnswer::Stale => Kind::Switched(log::Switched::Stale.into()),
            TradingAnswer::Unexplained => Kind::Switched(log::Switched::Unexplained.into()),
        };
        Self { answer: Some(kind) }
    }
}

impl From<SwitchResult> for log::Switched {
    fn from(switched: SwitchResult) -> Self {
        match switched {
            SwitchResult::Changed => Self::Changed,
            SwitchResult::Unchanged => Self::Unchanged,
            SwitchResult::Full => Self::Full,
        }
    }
}

impl TryFrom<log::TradingAnswer> for TradingAnswer {
    type Error = DecodeError;

    fn try_from(answer: log::TradingAnswer) -> Result<Self, DecodeError> {
        let problem = |log::Problem { at, what }| Problem { at: at.into(), what: what.into() };
        Ok(match required_field("TradingAnswer.answer", answer.answer)? {
            Kind::Configured(log::Configured { changes, revision }) => {
                Self::Configured { changes, revision: Revision(u128_of("Configured.revision", &revision)?) }
            }
            Kind::Misconfigured(log::Problems { problems }) => {
                Self::Misconfigured { problems: problems.into_iter().map(problem).collect() }
            }
            Kind::Switched(switched) => match enum_of("TradingAnswer.switched", switched)? {
                log::Switched::Unspecified => {
                    return Err(DecodeError::new("TradingAnswer.switched", "unspecified"));
                }
                log::Switched::Changed => Self::Switched(SwitchResult::Changed),
                log::Switched::Unchanged => Self::Switched(SwitchResult::Unchanged),
                log::Switched::Full => Self::Switched(SwitchResult::Full),
                log::Switched::Unknown => Self::Unknown,
                log::Switched::Stale => Self::Stale,
                log::Switched::Unexplained => Self::Unexplained,
            },
        })
    }
}
