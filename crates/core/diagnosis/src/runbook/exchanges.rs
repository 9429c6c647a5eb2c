//! Runbooks of the connection to an exchange: routes, keys, circuit breakers and rate limits.

use super::Runbook;

pub(super) const RUNBOOKS: &[Runbook] = &[
    Runbook {
        code: "exchange_down",
        severity: "warning",
        meaning: "No node reaches an exchange. Orders and cancels cannot arrive, and fills are not seen. \
                  Stops that rest at the exchange keep working.",
        steps: &[
            "Run `tenure venue check`, and read the exchange's status page.",
            "If the fault is in your network or proxy, repair it. Otherwise wait, and keep the bots \
             running. Trading resumes with the first answer.",
            "If a position cannot wait, close it on the exchange's own site.",
        ],
        manual: "exchanges.md#routes-to-the-exchange",
    },
    Runbook {
        code: "exchange_unreachable",
        severity: "warning",
        meaning: "One node has no route to an exchange, so it could not trade as leader. A leader in that \
                  state hands over by itself.",
        steps: &["The problem names what fails at that node: DNS, the connection, the proxy or TLS. Repair \
             that, or add `fallback_urls` to its config file."],
        manual: "exchanges.md#routes-to-the-exchange",
    },
    Runbook {
        code: "exchange_flapping",
        severity: "warning",
        meaning: "An exchange has had four short outages, or has dropped an event stream four times. The \
                  problem ends after 15 minutes without a failure.",
        steps: &[
            "Read the cause of each outage in `tenure breaker history`.",
            "If the stream drops at a fixed interval, a proxy or a firewall closes idle connections. Raise \
             its timeout.",
            "If only the leader's network is at fault, move the leadership with `tenure leader transfer`.",
        ],
        manual: "exchanges.md#circuit-breaker",
    },
    Runbook {
        code: "breaker_open",
        severity: "warning",
        meaning: "A circuit breaker refuses new orders. Cancels pass, except during a ban, and except that \
                  of a stop which could not be replaced.",
        steps: &[
            "Run `tenure breaker list` for the state and its cause. An `open` breaker closes by itself \
             when the exchange works again.",
            "If it is `throttled` or `banned`, find the program at your address that sends too much, and \
             wait for the end of the pause.",
            "If it is `forced_open`, an operator has tripped it. End that with `tenure breaker reset VENUE \
             --reason WHY`.",
        ],
        manual: "exchanges.md#circuit-breaker",
    },
    Runbook {
        code: "api_key_unusable",
        severity: "warning",
        meaning: "An API key is missing, revoked, read-only or of another account. While this node leads, \
                  the account takes no orders.",
        steps: &[
            "At the exchange, check that the key may trade, and that it allows the address of every node.",
            "To replace it, run `tenure setup account DIR NAME --replace-key --key-file FILE`, install the \
             folders, and run `tenure venue check`.",
        ],
        manual: "exchanges.md#api-keys",
    },
    Runbook {
        code: "exchange_clock_skew",
        severity: "warning",
        meaning: "A node's clock differs from an exchange's by more than 500 ms. The exchange refuses \
                  requests whose timestamps are too far off.",
        steps: &[
            "Switch on the time service of that machine with `timedatectl set-ntp true`. `tenure venue \
             check` shows the difference.",
        ],
        manual: "exchanges.md#check-an-exchange",
    },
    Runbook {
        code: "exchange_overloaded",
        severity: "warning",
        meaning: "A futures exchange is overloaded, and refuses the entries of an account. Exits and \
                  cancels pass.",
        steps: &["Wait. The problem ends when the exchange stops refusing, and your bots need no restart."],
        manual: "exchanges.md#rate-limits",
    },
    Runbook {
        code: "bot_throttled",
        severity: "warning",
        meaning: "Within the last minute the leader has held back a bot's reads, because the exchange's \
                  rate limit was nearly used up. A bot with one loop places no stop while it waits.",
        steps: &[
            "Let the bot read its balances and positions less often.",
            "Move other programs that use the exchange to another public address.",
        ],
        manual: "exchanges.md#rate-limits",
    },
    Runbook {
        code: "events_interrupted",
        severity: "warning",
        meaning: "An account's event stream is refused, or delivers nothing. The leader polls instead, so \
                  fills arrive about 3 s late.",
        steps: &[
            "Check that the firewall and the proxy allow WebSockets to the exchange's host for events.",
            "A silent stream passes `tenure venue check`. Its problem ends only when an order brings an \
             event again.",
        ],
        manual: "reconciliation.md#how-the-leader-follows-an-account",
    },
    Runbook {
        code: "comparison_failed",
        severity: "warning",
        meaning: "The leader cannot read an account at its exchange, so it would not notice a missed fill.",
        steps: &[
            "Run `tenure venue check`, which tries the route and the key of the account.",
            "For an account behind a bridge, read `journalctl -u 'tenure-bridge*'` on the leader's \
             machine.",
        ],
        manual: "reconciliation.md#how-the-leader-follows-an-account",
    },
    Runbook {
        code: "rows_unreadable",
        severity: "warning",
        meaning: "The exchange lists a balance, a position or an open order in a form that Tenure cannot \
                  read. That row counts as unknown, and the rest of the account trades on.",
        steps: &[
            "Look the row up on the exchange's site. If it is an order that must go, cancel it there.",
            "Report the row, which the problem shows, as a bug.",
        ],
        manual: "reconciliation.md#findings",
    },
    Runbook {
        code: "prices_missing",
        severity: "warning",
        meaning: "The leader gets no market prices. Limits use the last one. A daily loss limit that lacks \
                  the price of a position or a fee refuses entries.",
        steps: &[
            "If it names the symbol of a fee, add symbols to the desk file that lead from the fee's asset to \
             the quote asset.",
            "Check that the exchange still lists each symbol in which the account has a position. A direct \
             account on another exchange needs a bridge for its prices.",
        ],
        manual: "desk.md#daily-limits",
    },
    Runbook {
        code: "income_unread",
        severity: "warning",
        meaning: "The income of a futures account cannot be read, so its P&L may lack funding payments.",
        steps: &["The problem quotes the exchange's answer. If that is about the key, give the key the \
             permission for futures. The leader books the missed payments afterwards."],
        manual: "futures.md#orders-and-limits",
    },
    Runbook {
        code: "settings_unread",
        severity: "warning",
        meaning: "The position mode and the leverage of a futures account cannot be read. After a change \
                  of leader, only reducing orders pass until they can.",
        steps: &["Read the line `settings` of `tenure venue check`, and remove the cause that it names."],
        manual: "futures.md#set-up-the-account",
    },
    Runbook {
        code: "settings_differ",
        severity: "warning",
        meaning: "The position mode, a leverage or a margin type at the exchange differs from the desk \
                  file. Only reducing orders pass.",
        steps: &[
            "If the desk file is right, run `tenure venue configure VENUE --account NAME`. Binance refuses \
             another mode or margin type while there is a position.",
            "If the exchange is right, write its values into the desk file, and apply that.",
        ],
        manual: "futures.md#set-up-the-account",
    },
    Runbook {
        code: "countdown_failed",
        severity: "warning",
        meaning: "The leader could not renew the countdown of a futures account. When that runs out, the \
                  exchange cancels the account's orders, perhaps its stops too.",
        steps: &[
            "Restore the leader's route or key before `countdown_ms` has passed.",
            "If it has run out, check in `tenure position list` that each position still has its stop.",
        ],
        manual: "futures.md#the-countdown",
    },
    Runbook {
        code: "venue_kind_unknown",
        severity: "warning",
        meaning: "An earlier version has stored a venue with a `kind` for which Tenure has no adapter. Its \
                  orders are sent as to Binance Spot.",
        steps: &[
            "Set `kind` to `binance-spot` or `binance-usdm` in the desk file. For any other exchange, use \
             a direct account.",
        ],
        manual: "exchanges.md",
    },
    Runbook {
        code: "assets_differ",
        severity: "warning",
        meaning: "The desk file and the exchange have different names for an asset of a symbol, so its \
                  fills are booked under the wrong name. The accounts at that venue take only exits.",
        steps: &[
            "Copy `base` and `quote` from `tenure desk symbols VENUE SYMBOL` into the desk file. Applying \
             it moves the fills.",
        ],
        manual: "desk.md#change-the-desk",
    },
    Runbook {
        code: "rules_differ",
        severity: "note",
        meaning: "A symbol's `tick` or `step` differs from the exchange's, or the desk allows orders that \
                  the exchange rejects.",
        steps: &[
            "Replace the symbol's table in the desk file with the output of `tenure desk symbols VENUE \
             SYMBOL`, but keep your `reference_price`. Then restart the bots, because most read the rules \
             only once.",
        ],
        manual: "desk.md#change-the-desk",
    },
];
