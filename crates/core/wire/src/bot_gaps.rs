//! Conversions of the records of the times without a working bot, and of the command that corrects them.
//!
//! A *gap* of a strategy lasts from one bot's last sign of life to its successor's first. The grants of the
//! lease give a first estimate, which the holder corrects by reporting its *progress*: starting, working or
//! ended.

use domain::reliability::bot_gaps::{BotGaps, Gap, GapCause, Phase, PresentBot, Progress, StrategyGaps};
use lean_string::ToLeanString;

use crate::error::enum_of;
use crate::key::token_of;
use crate::order::parse_stored;
use crate::sorted_rows::ascending_map;
use crate::{DecodeError, log};

/// Encodes the gaps, one row for each strategy.
pub(crate) fn rows(gaps: &BotGaps) -> Vec<log::StrategyGaps> {
    let bot_row = |PresentBot { token, ttl_ms, phase }| log::PresentBot {
        token: token.as_u64(),
        ttl_ms,
        phase: phase_row(phase).into(),
    };
    let gap_row = |&Gap { cause, start_ms, watchdog_ms, end_ms }| log::BotGap {
        cause: cause.as_str().into(),
        start_ms,
        watchdog_ms,
        end_ms,
    };

    let mut rows = Vec::new();
    for (strategy, StrategyGaps { since_ms, bot, gaps }) in &gaps.0 {
        rows.push(log::StrategyGaps {
            strategy: strategy.to_lean_string(),
            since_ms: *since_ms,
            bot: bot.map(bot_row),
            gaps: gaps.iter().map(gap_row).collect(),
        });
    }
    rows
}

pub(crate) fn gaps_of(rows: Vec<log::StrategyGaps>) -> Result<BotGaps, DecodeError> {
    let records = rows.into_iter().map(|log::StrategyGaps { strategy, since_ms, bot, gaps }| {
        let bot = bot.map(bot_of).transpose()?;
        let gaps = gaps.into_iter().map(gap_of).collect::<Result<_, _>>()?;
        Ok((parse_stored("StrategyGaps.strategy", &strategy)?, StrategyGaps { since_ms, bot, gaps }))
    });
    ascending_map("StopsRow.strategies", records).map(BotGaps)
}

/// Encodes the progress that a holder reports. The caller fills in the lease and the token.
pub(crate) fn progress_message(progress: Progress) -> log::NoteProgress {
    let message = log::NoteProgress { phase: phase_row(progress.phase()).into(), ..Default::default() };
    match progress {
        Progress::Starting | Progress::Working => message,
        Progress::Ended(cause, idle_ms) => {
            log::NoteProgress { cause: cause.as_str().into(), idle_ms, ..message }
        }
    }
}

/// Decodes the progress that a holder has reported. `Granted` is an error: that phase begins with the grant,
/// and is never reported.
pub(crate) fn progress_of(message: &log::NoteProgress) -> Result<Progress, DecodeError> {
    match phase_of(message.phase)? {
        Phase::Granted => Err(DecodeError::new("NoteProgress.phase", "no holder reports it")),
        Phase::Starting => Ok(Progress::Starting),
        Phase::Working => Ok(Progress::Working),
        Phase::Ended => Ok(Progress::Ended(cause_of(&message.cause)?, message.idle_ms)),
    }
}

fn bot_of(log::PresentBot { token, ttl_ms, phase }: log::PresentBot) -> Result<PresentBot, DecodeError> {
    Ok(PresentBot { token: token_of("PresentBot.token", token)?, ttl_ms, phase: phase_of(phase)? })
}

fn gap_of(log::BotGap { cause, start_ms, watchdog_ms, end_ms }: log::BotGap) -> Result<Gap, DecodeError> {
    Ok(Gap { cause: cause_of(&cause)?, start_ms, watchdog_ms, end_ms })
}

/// Decodes the cause of a gap, which is stored by its name.
fn cause_of(name: &str) -> Result<GapCause, DecodeError> {
    let cause = GapCause::ALL.into_iter().find(|cause| cause.as_str() == name);
    cause.ok_or_else(|| DecodeError::new("BotGap.cause", "unknown"))
}

fn phase_row(phase: Phase) -> log::BotPhase {
    match phase {
        Phase::Granted => log::BotPhase::Granted,
        Phase::Starting => log::BotPhase::Starting,
        Phase::Working => log::BotPhase::Working,
        Phase::Ended => log::BotPhase::Ended,
    }
}

fn phase_of(number: i32) -> Result<Phase, DecodeError> {
    Ok(match enum_of("BotPhase", number)? {
        log::BotPhase::Granted => Phase::Granted,
        log::BotPhase::Starting => Phase::Starting,
        log::BotPhase::Working => Phase::Working,
        log::BotPhase::Ended => Phase::Ended,
    })
}
