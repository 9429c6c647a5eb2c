//! The timeouts and limits of `lease exec`, with the reason for each value. Those that follow from the TTL
//! are in `terms`.

use std::time::Duration;

/// Pause after an attempt that no node answered.
pub(crate) const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(500);

/// After a request to stop, wait this long for the answer to a pending acquisition, to release the lease if
/// it was granted.
pub(crate) const LAST_ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// Timeout of the release. Without it the lease expires.
pub(crate) const RELEASE_WITHIN: Duration = Duration::from_secs(2);

/// Time for which the report of a hang or a lost route can delay the release.
pub(crate) const LAST_REPORT_WITHIN: Duration = Duration::from_millis(300);

/// Time for the guard to confirm that it has killed the program. After that the keeper kills both.
pub(crate) const KILLS_WITHIN: Duration = Duration::from_secs(1);

/// Time for the last message of a guard that has exited to arrive. A guard that is stopped sends none.
pub(crate) const LAST_WORD_WITHIN: Duration = Duration::from_millis(100);

/// Interval at which the keeper looks at its bot.
pub(crate) const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// Most silence that one such look counts. After a longer gap the whole machine has stood still, and the bot
/// with it.
pub(crate) const LOOK_GAP_MAX: Duration = Duration::from_secs(1);

/// Time for which the watchdog pauses after a temporary error at the exchange port. Freqtrade then sleeps for
/// 30 s.
pub(crate) const PAUSE_AFTER_TEMPORARY_ERROR: Duration = Duration::from_secs(35);

/// Longest time between two requests within one turn of Freqtrade. Its own rate limit makes it wait for
/// up to 2 s.
pub(crate) const BUSY_GAP_MAX: Duration = Duration::from_secs(4);

/// Runs of `--check` within the watchdog's timeout.
pub(crate) const CHECKS_PER_TIMEOUT: u32 = 4;

/// Size of a notification, as systemd limits it, and the signs that wait for the next look.
pub(crate) const NOTIFICATION_BYTES_MAX: usize = 4096;
pub(crate) const SIGNS_QUEUED_MAX: usize = 1024;

/// Time without a route to the exchange after which a holder gives way to a standby that has one.
pub(crate) const CUT_OFF_MAX: Duration = Duration::from_secs(15);

/// Time for which that standby must have had its route. At the end of an outage one machine is always the
/// first to notice.
pub(crate) const STANDBY_REACH_MIN: Duration = Duration::from_secs(6);

/// Time for which a holder keeps the lease if its predecessor has given way like that. Two flapping routes
/// would else move it forever.
pub(crate) const GIVE_WAY_COOLDOWN: Duration = Duration::from_secs(60);

/// Longest time for which a planned stop waits for a bot with state files to be between two turns of its
/// loop.
pub(crate) const QUIET_WAIT_MAX: Duration = Duration::from_secs(3);

/// Time without a request at the exchange port after which the bot is taken to be between two turns.
pub(crate) const QUIET_TIME: Duration = Duration::from_millis(150);

/// Time after which a bot that was asked to end for a hand-over is killed.
pub(crate) const HAND_OVER_STOP_MAX: Duration = Duration::from_secs(30);

/// Time for the last save of the state files. A first upload of the largest files takes a few seconds.
pub(crate) const LAST_SAVE_WITHIN: Duration = Duration::from_secs(30);

/// Interval at which a standby checks that it could start.
pub(crate) const FITNESS_INTERVAL: Duration = Duration::from_secs(2);

/// Time within which Freqtrade must read its account after a flatten or the exchange has closed a position:
/// two of its turns. By itself it does so only for an entry or a fill, and on futures twice an hour.
pub(crate) const UNREAD_CLOSE_MAX: Duration = Duration::from_secs(10);

/// Time for which a successor whose signs of life nobody counts must run, before a hand-over has succeeded.
pub(crate) const PROBATION: Duration = Duration::from_secs(10);

/// Interval at which a hand-over asks whether the successor works.
pub(crate) const SUCCESSOR_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Time within which a standby must take a lease that was handed over. After it the former holder returns.
pub(crate) const SUCCESSOR_WITHIN: Duration = Duration::from_secs(10);

/// Time for Freqtrade's own loader to import its libraries and the strategy.
pub(crate) const LOADER_WITHIN: Duration = Duration::from_secs(60);

/// Interval at which a strategy that does not load is tried again, although its files have not changed.
pub(crate) const FAULT_RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// Least time that the default watchdog allows for Freqtrade's turns: four of its default ones.
pub(crate) const FREQTRADE_TURNS_MIN: Duration = Duration::from_secs(20);

/// Time for which Freqtrade sleeps after a temporary error, also one that no request has caused.
pub(crate) const FREQTRADE_ERROR_PAUSE: Duration = Duration::from_secs(30);

/// Most time that the default watchdog allows for Freqtrade's analysis. Longer candles take no longer to
/// analyse, and a quarter of a day would hide a hang for six hours.
pub(crate) const ANALYSIS_MAX: Duration = Duration::from_secs(900);

/// Time between two reads of Freqtrade's open trades.
pub(crate) const VIEW_INTERVAL: Duration = Duration::from_secs(1);

/// Time after which an unchanged view is stated again. A restore or an import can have replaced it.
pub(crate) const VIEW_REPEATED_AFTER: Duration = Duration::from_secs(60);

/// Time in which a database server must answer with the open trades. The first read starts Python.
pub(crate) const TRADES_WITHIN: Duration = Duration::from_secs(20);
