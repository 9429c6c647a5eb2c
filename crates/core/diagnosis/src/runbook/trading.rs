//! Runbooks of trading: halts, orders, bots and their state.

use super::Runbook;

pub(super) const RUNBOOKS: &[Runbook] = &[
    Runbook {
        code: "kill_switch_engaged",
        severity: "warning",
        meaning: "An operator, a restore or a recovery has engaged a kill switch. New orders in its scope \
                  are refused.",
        steps: &[
            "Read who engaged it, and why, in `tenure kill-switch show`.",
            "When that reason is gone and `tenure reconcile report` agrees, run `tenure kill-switch \
             release --scope SCOPE --reason WHY`. If it came from `tenure stop`, `tenure resume --scope \
             SCOPE --reason WHY` does the same.",
        ],
        manual: "stopping.md#trade-again",
    },
    Runbook {
        code: "mode_restricted",
        severity: "warning",
        meaning: "A trading mode other than `normal` is set. `tenure stop` sets `reduce-only`.",
        steps: &[
            "Read who set it, and why, in `tenure mode show`.",
            "Take back a `tenure stop` with `tenure resume --scope SCOPE --reason WHY`, and any other mode \
             with `tenure mode set normal --scope SCOPE --reason WHY`.",
        ],
        manual: "stopping.md#trade-again",
    },
    Runbook {
        code: "flatten_waiting",
        severity: "warning",
        meaning: "A flatten has not finished on an account. Its positions are still open.",
        steps: &[
            "The problem names the obstacle. The flatten goes on by itself once that is gone, also after a \
             failover.",
            "If you no longer want to sell, release the kill switch. If you cannot wait, sell on the \
             exchange's own site.",
        ],
        manual: "stopping.md#close-all-positions",
    },
    Runbook {
        code: "flatten_incomplete",
        severity: "warning",
        meaning: "A flatten has left a position that is more than dust. The position keeps its stop.",
        steps: &[
            "Remove the cause that the problem names, and repeat `tenure stop --flatten` with the same \
             scope.",
            "A short position on Spot, or one without a strategy, is never flattened. Let its bot close \
             it, or assign it first.",
        ],
        manual: "stopping.md#close-all-positions",
    },
    Runbook {
        code: "loss_limit_reached",
        severity: "warning",
        meaning: "An account or a strategy has exceeded its `daily_loss_max`. Only reducing orders pass, \
                  even if the market recovers.",
        steps: &[
            "Find the loss in `tenure position list`.",
            "Trading resumes with the next trading day. To resume earlier, raise the limit in the desk \
             file, and apply it.",
        ],
        manual: "desk.md#daily-limits",
    },
    Runbook {
        code: "day_ahead",
        severity: "warning",
        meaning: "The trading day is ahead of the clocks, because most nodes had a wrong date. The daily \
                  limits would reset too late.",
        steps: &["Correct the clocks, and run `tenure desk set-day --reason WHY`. The day's counters stay."],
        manual: "desk.md#daily-limits",
    },
    Runbook {
        code: "account_closed",
        severity: "warning",
        meaning: "An account takes no new orders. Cancels pass, except that of a stop which could not be \
                  replaced.",
        steps: &[
            "Run `tenure reconcile status` for the cause. `take_over`, `order_count` and `too_late` end by \
             themselves. If `too_late` returns, raise the account's `window_ms`.",
            "For `key`, repair the API key. For `futures`, make the venue's `kind` the same in the desk \
             file and in the config files.",
            "For `difference`, settle the finding that `tenure reconcile findings` lists.",
        ],
        manual: "reconciliation.md#when-an-account-takes-no-orders",
    },
    Runbook {
        code: "symbols_closed",
        severity: "warning",
        meaning: "Some symbols of an account take no new orders. Its other symbols trade on.",
        steps: &[
            "`tenure reconcile status` has the cause of each symbol. `unread` and `halted` end by \
             themselves.",
            "For `unresolved_order`, see `tenure order unresolved`. For `unknown_symbol`, correct the \
             symbol's name in the desk file.",
        ],
        manual: "reconciliation.md#when-an-account-takes-no-orders",
    },
    Runbook {
        code: "orders_failing",
        severity: "warning",
        meaning: "At least three valid orders in a row have failed, over 10 s or more. The cluster refuses \
                  no order because of this.",
        steps: &[
            "The problem quotes the last answer. Look it up in the exchange's documentation, and read the \
             exchange's announcements.",
            "The problem ends with the next order that succeeds, or after 90 s without a failure.",
        ],
        manual: "monitoring.md#halts-of-trading",
    },
    Runbook {
        code: "orders_unresolved",
        severity: "warning",
        meaning: "An account has orders whose outcome is unknown. Limits count each as if it were filled.",
        steps: &[
            "Do not send such an order again: the exchange could fill both.",
            "Wait half a minute. On a gateway account the leader settles most of them by itself.",
            "Look up each order of `tenure order unresolved` on the exchange's site, and run `tenure \
             reconcile resolve ID --reason WHY`.",
        ],
        manual: "trading.md#unknown-orders",
    },
    Runbook {
        code: "order_store_full",
        severity: "warning",
        meaning: "The store of orders or of their keys is full, so new entries are refused. Exits have a \
                  reserve.",
        steps: &[
            "If a bot has left many orders open, run `tenure stop --scope strategy:NAME`, which cancels \
             its entries and leaves its stops.",
            "Let each key begin with a timestamp. Other keys stay in the store forever.",
        ],
        manual: "trading.md#idempotency-keys",
    },
    Runbook {
        code: "orders_restored",
        severity: "warning",
        meaning: "The exchange has orders or trades from after the backup that was restored. They belong \
                  to no strategy yet.",
        steps: &[
            "Give their trades to a strategy with the command that `tenure reconcile report` names.",
            "Then give it the open orders with `tenure order adopt --account NAME --strategy NAME --reason \
             WHY`. Do not cancel a stop among them: it may be the only one.",
        ],
        manual: "backups.md#trade-again-after-a-restore",
    },
    Runbook {
        code: "orders_abandoned",
        severity: "warning",
        meaning: "An account was removed from the desk while it had open orders. They can still be filled.",
        steps: &[
            "Add the account to the desk file again, with its key in the config files. Remove it once its \
             orders are closed.",
        ],
        manual: "desk.md#rename-or-remove-a-strategy",
    },
    Runbook {
        code: "standbys_missing",
        severity: "warning",
        meaning: "A strategy has fewer standbys than its `standbys_min`. If its bot fails now, none takes \
                  over.",
        steps: &[
            "Run `tenure lease get NAME`. It lists each standby, and why one is not fit.",
            "If none is listed, start the bot's unit on the second machine.",
        ],
        manual: "standby.md#standbys",
    },
    Runbook {
        code: "bot_missing",
        severity: "warning",
        meaning: "A strategy has a position or open orders, and no bot for 30 s: the last one has failed or \
                  lost its lease. With `standbys_min`, a bot that has stopped counts too. Its stops rest at \
                  the exchange, but no bot moves them.",
        steps: &[
            "Make sure that the bot does not now run outside the cluster. A second one would act on the \
             same trades.",
            "Read the bot's log on its machines, and start it.",
            "If no bot can start and the exchange is reachable, close the positions with `tenure stop \
             --scope strategy:NAME --flatten`.",
        ],
        manual: "standby.md#standbys",
    },
    Runbook {
        code: "bot_crash_loop",
        severity: "warning",
        meaning: "The bot of a strategy has failed or lost its lease three times within five minutes. \
                  Without `standbys_min` that is a problem only while it has a position or open orders.",
        steps: &[
            "Run `tenure lease history NAME`. `failed` means that the bot has ended with an error or has \
             hung, and `expired` that its machine has stopped renewing.",
            "Read the bot's log on both machines. The problem ends when a bot has lasted a minute.",
        ],
        manual: "standby.md#standbys",
    },
    Runbook {
        code: "bot_cut_off",
        severity: "warning",
        meaning: "The machine of a bot has not reached the exchange for 15 s, so the bot gets no market \
                  data.",
        steps: &[
            "Repair that machine's network. With a watchdog the lease moves to a connected standby by \
             itself.",
            "Without a watchdog, move it with `tenure lease hand-over NAME --reason WHY`.",
        ],
        manual: "standby.md#when-a-bot-hangs",
    },
    Runbook {
        code: "orders_unclaimed",
        severity: "critical",
        meaning: "A bot has ended before it had saved an order, so its successor may not know that order. \
                  Entries in the symbol are refused, and exits pass.",
        steps: &[
            "Follow the problem's own `next`, because the order may be the only stop of a position.",
            "If the order has traded, enter the trade in the bot's records, and run `tenure order \
             acknowledge ID --reason WHY`.",
            "If it is an open entry, run `tenure order cancel ID --force --reason WHY`.",
        ],
        manual: "standby.md#unclaimed-orders",
    },
    Runbook {
        code: "state_unsaved",
        severity: "warning",
        meaning: "A bot's state files cannot be saved, so a standby would start from old ones. Only the \
                  bot's exits pass.",
        steps: &[
            "The problem says whether the file is damaged, deleted, too large or written without a pause. \
             Remove that cause, and saving resumes by itself.",
            "Keep a database of more than 64 MiB in PostgreSQL instead.",
        ],
        manual: "standby.md#state-files",
    },
    Runbook {
        code: "state_nearly_full",
        severity: "warning",
        meaning: "The state of one lease, or of all, has reached 80 % of its limit. Nothing is ever \
                  evicted.",
        steps: &[
            "See what takes the room with `tenure lease state list NAME`.",
            "Delete old rows in the bot's database. For a lease that is no longer used, run `tenure lease \
             state delete NAME`.",
        ],
        manual: "standby.md#state-files",
    },
    Runbook {
        code: "lease_in_other_database",
        severity: "warning",
        meaning: "A Redis client holds a key with the name of a strategy's lease outside database 0. That \
                  is another lease, so its orders are refused.",
        steps: &["Remove the database number from that client's URL, or set it to 0."],
        manual: "redis.md#lease-commands",
    },
    Runbook {
        code: "lease_of_wrong_type",
        severity: "warning",
        meaning: "A hash, a list or a set has the name of a strategy's lease, so no bot can acquire it.",
        steps: &["Stop the Redis client that writes the key, and delete the key with `DEL`."],
        manual: "redis.md#lease-commands",
    },
];
