//! The procedure of `docs/leaving-redis.md`, with redis-server, redis-cli and bots on redis-py.
//!
//! Redis crashes only while none of its bots leads: at other times it gives two leaders by itself, with or without a move.
//!
//! Read in this order: `site` (servers and bots), `operator` (the page's commands), `journal` (the judge).

mod journal;
mod operator;
mod site;

use anyhow::{Context, Result};
use tests::manual::SHOWN_WITHIN;
use tests::{suite, wait};
use tokio::time::sleep;

use self::operator::{CLOSE_REDIS, Pace, follow};
use self::site::{Fencing, Site, TTL, Tools};

const THERE: &str = "Move to Tenure";
const BACK: &str = "Move back";

async fn no_mishap(_: &mut Site, _: &str) -> Result<()> {
    Ok(())
}

/// The bots fence with `INCR`. A third bot is forgotten on each side, and Redis crashes and fails over once it has saved.
#[test]
fn move_holds_with_forgotten_bot() {
    let Some(tools) = Tools::find("move_forgotten_bot") else { return };
    suite::parallel("move_forgotten_bot", async {
        let mut site = Site::start(tools, Fencing::Counter).await?;
        operator::init(&site, None).await?;

        site.start_bot("forgotten", "bot@redis").await?;
        let crash_after_save = async |site: &mut Site, command: &str| {
            if command.ends_with("INFO persistence") || command.contains(" EVAL ") {
                site.crash_redis().await
            } else {
                Ok(())
            }
        };
        follow(&mut site, THERE, "bot@tenure", Pace::Slow, crash_after_save).await?;

        site.kill_bot("forgotten", "bot@redis").await?;
        site.start_bot("forgotten", "bot@tenure").await?;
        follow(&mut site, BACK, "bot@redis", Pace::Slow, no_mishap).await
    });
}

/// The bots change to Tenure's tokens, and the leader dies after each step. Redis loses each change once, before it is saved.
#[test]
fn move_holds_through_crashes() {
    let Some(tools) = Tools::find("move_crashes") else { return };
    suite::parallel("move_crashes", async {
        let mut site = Site::start(tools, Fencing::TenureTokens { offset: 0 }).await?;
        operator::init(&site, Some(operator::floor(&site)?)).await?;

        for (title, unit, lost) in
            [(THERE, "bot@tenure", CLOSE_REDIS), (BACK, "bot@redis", "redis-cli -h redis EVAL")]
        {
            let mut has_crashed = false;
            let crash = async |site: &mut Site, command: &str| {
                if command.starts_with(lost) && !has_crashed {
                    has_crashed = true;
                    site.crash_redis().await?;
                }
                if operator::changes_election(command) { site.crash_leader().await } else { Ok(()) }
            };
            follow(&mut site, title, unit, Pace::Slow, crash).await?;
        }
        Ok(())
    });
}

/// The cluster exists already, so the bots add to its tokens. Only the page's own wait separates the last leader from the next.
#[test]
fn move_holds_without_pauses() {
    let Some(tools) = Tools::find("move_hurried") else { return };
    suite::parallel("move_hurried", async {
        let mut site = Site::start(tools, Fencing::Counter).await?;
        operator::init(&site, None).await?;
        site.fencing = Fencing::TenureTokens { offset: operator::floor(&site)? };

        follow(&mut site, THERE, "bot@tenure", Pace::Hurried, no_mishap).await?;

        // The operator repeats the opening, which must leave the new leader's lock alone.
        let steps = operator::steps(THERE)?;
        let open = steps.iter().find(|step| step.command.contains(" EVAL ")).context("no script")?;
        operator::run(&mut site, open, 1).await?;
        sleep(TTL).await;

        follow(&mut site, BACK, "bot@redis", Pace::Hurried, no_mishap).await
    });
}

#[test]
fn judge_fails_if_standby_moves_first() {
    let Some(tools) = Tools::find("move_naive") else { return };
    suite::parallel("move_naive", async {
        let mut site = Site::start(tools, Fencing::Counter).await?;
        operator::init(&site, None).await?;

        site.kill_bot("standby", "bot@redis").await?;
        site.start_bot("standby", "bot@tenure").await?;

        wait::until(SHOWN_WITHIN, "two leaders and a lower token", || async {
            let terms = site.journal.terms()?;
            Ok(journal::one_leader_at_a_time(&terms).err().and(journal::tokens_rise(&terms).err()).map(drop))
        })
        .await
    });
}
