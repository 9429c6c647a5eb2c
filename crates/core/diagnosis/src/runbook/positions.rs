//! Runbooks of positions, their stops, and the books.

use super::Runbook;

pub(super) const RUNBOOKS: &[Runbook] = &[
    Runbook {
        code: "stop_lost",
        severity: "warning",
        meaning: "A position has lost its stop, or lacks one that it must have. Nothing limits its loss.",
        steps: &[
            "Check in `tenure position list` whether its bot has placed a new stop already. That ends the \
             problem.",
            "Otherwise follow the problem's own `next`. It has the command that closes the position, if \
             closing is safe and the exchange is reachable.",
            "To hold the position without a stop, run `tenure position acknowledge --account NAME \
             --strategy NAME --symbol SYMBOL --reason WHY`.",
        ],
        manual: "protection.md#lost-stops",
    },
    Runbook {
        code: "stop_failed",
        severity: "warning",
        meaning: "A futures stop has triggered, but the exchange has refused its order, usually for too \
                  little margin. The position is still open, beyond its stop price.",
        steps: &[
            "Read the exchange's reason in `tenure order get ID`.",
            "The market has passed the stop, so close the position with the problem's `next`, or let the \
             bot place a new stop.",
        ],
        manual: "futures.md#stops",
    },
    Runbook {
        code: "stop_canceled",
        severity: "warning",
        meaning: "The cluster has canceled the stop of a position, and its strategy has no bot that could \
                  place another one.",
        steps: &[
            "Start the bot, or close the position with the problem's `next`.",
            "To keep the stops next time, cancel without `--all-stops`.",
        ],
        manual: "stopping.md#when-a-bot-is-gone",
    },
    Runbook {
        code: "stop_missing",
        severity: "warning",
        meaning: "A position of Freqtrade has no stop at the exchange, and the cluster cannot learn the bot's \
                  stop price. If the bot stops, nothing limits the loss.",
        steps: &[
            "The problem says why Freqtrade's database cannot be read. Remove that cause.",
            "Or set `safety_stop_bps` for the strategy, which needs no price of the bot.",
        ],
        manual: "protection.md#safety-stops",
    },
    Runbook {
        code: "view_differs",
        severity: "warning",
        meaning: "A bot believes in another quantity than its position has. It does not manage the coins that \
                  it does not know, and cannot sell those that are gone.",
        steps: &[
            "Compare the bot's trade with the fills in `tenure order list --account NAME --symbol SYMBOL`.",
            "Correct the trade in the bot, or the position with the problem's `next`.",
        ],
        manual: "protection.md#a-bot-that-does-not-know-its-position",
    },
    Runbook {
        code: "stop_too_large",
        severity: "warning",
        meaning: "A Spot stop would sell more than its position. The rest would come from your holdings.",
        steps: &[
            "If you have assigned a sale to the position, or taken a part of it away, the cluster replaces the \
             stop by one that fits. On a direct account, cancel the stop at the exchange.",
            "Any other stop stays, because it can be meant for the holdings. Give its strategy those coins \
             with `tenure position adjust`, or cancel it.",
            "Correct the size of the trade in the bot, so that its next stop fits.",
        ],
        manual: "protection.md#a-stop-that-cannot-be-replaced-stays",
    },
    Runbook {
        code: "exit_refused",
        severity: "warning",
        meaning: "A bot cannot close its position: a limit refuses its exits, or they keep failing for \
                  another cause.",
        steps: &[
            "Compare the refused order in `tenure order list` with `tenure position list`. If it is larger \
             than the position, the bot may have missed a fill. Correct the trade in the bot.",
            "If the order fits and the problem names a limit on size, remove `limit_exits = true` from that \
             table of the desk file, and apply it.",
            "If it names the exchange or its circuit breaker, wait and keep the bot running. The cluster \
             could not sell either.",
        ],
        manual: "desk.md#limits-leave-a-way-out",
    },
    Runbook {
        code: "entries_refused",
        severity: "warning",
        meaning: "A limit has refused a bot's entries for 30 s or more, so the bot does not trade that \
                  symbol.",
        steps: &[
            "Lower the bot's stake, or raise the limit that the problem names in the desk file, and \
             apply it.",
            "The problem ends with the next entry that passes, or within 15 minutes after the last refusal.",
        ],
        manual: "desk.md#limits",
    },
    Runbook {
        code: "liquidation_near",
        severity: "warning",
        meaning: "A futures position is nearer to its liquidation price than \
                  `liquidation_distance_min_bps`. At that price the exchange closes it, and charges a fee.",
        steps: &[
            "See the distance in `tenure position list`, and the free margin in `tenure balance margin`.",
            "Add margin, or reduce the position. If the nodes cannot reach the exchange, do that on its \
             own site.",
        ],
        manual: "futures.md#liquidations",
    },
    Runbook {
        code: "position_liquidated",
        severity: "warning",
        meaning: "The exchange has liquidated or deleveraged a position. Only reducing orders pass in its \
                  symbol, and a hedge may be missing.",
        steps: &[
            "Make sure that the bot knows of the closed position, and check the other side of a hedge.",
            "Then take the id from `tenure reconcile findings`, and run `tenure reconcile accept ID \
             --reason WHY`.",
        ],
        manual: "futures.md#liquidations",
    },
    Runbook {
        code: "position_differs",
        severity: "warning",
        meaning: "A futures position at the exchange differs from the log, and no trade explains it. Only \
                  reducing orders pass in its symbol.",
        steps: &[
            "Compare the finding in `tenure reconcile findings` with the trades on the exchange's site.",
            "If the exchange is right, `tenure reconcile accept ID --reason WHY` sets the strategy's \
             position to its figure.",
        ],
        manual: "reconciliation.md#findings",
    },
    Runbook {
        code: "balance_differs",
        severity: "warning",
        meaning: "A balance at the exchange differs from the log, and no trade or transfer explains it.",
        steps: &[
            "Take the amount from `tenure reconcile findings`, and look for it in the exchange's history. \
             Simple Earn and sub-accounts are common causes.",
            "If you can explain it, book it with `tenure reconcile accept ID --reason WHY`.",
            "If you cannot, run `tenure stop --freeze`, and revoke the account's API keys at the exchange.",
        ],
        manual: "reconciliation.md#findings",
    },
    Runbook {
        code: "journal_differs",
        severity: "warning",
        meaning: "The journal has rows that the exchange does not list, or the exchange lists rows that \
                  cannot be read. Trading is not restricted.",
        steps: &[
            "Run `tenure reconcile run`. It ends the finding if the exchange's list is complete by now.",
            "If the exchange has forgotten the rows, as after the reset of a test network, keep them with \
             `tenure reconcile accept ID --reason WHY`.",
        ],
        manual: "reconciliation.md#findings",
    },
    Runbook {
        code: "verification_behind",
        severity: "warning",
        meaning: "Rows of an account's journal have not been verified for an hour, or an idle symbol for \
                  two days. Its statements are not final until they are.",
        steps: &[
            "Verify them now with `tenure reconcile run --account NAME`.",
            "If it happens again, the nodes' address lacks request weight. Routine verification takes at \
             most a tenth of it.",
        ],
        manual: "reconciliation.md#check-that-the-books-agree",
    },
    Runbook {
        code: "trades_unassigned",
        severity: "warning",
        meaning: "A trade by hand goes against a strategy's position, so that strategy may close less than \
                  it holds. On Spot its bot can neither sell those coins nor move their stop.",
        steps: &[
            "If the trade concerned your long-term coins, run the `tenure position adjust` that the problem \
             shows.",
            "If it was meant to close the bot's position, add `--strategy NAME` to that command.",
        ],
        manual: "reconciliation.md#trades-by-hand",
    },
    Runbook {
        code: "coins_missing",
        severity: "warning",
        meaning: "The strategies' positions in an asset add up to more than the account has. The exchange \
                  will reject their sales and stops. Or a strategy with `long_only` is short, so that its next \
                  purchases only fill the gap.",
        steps: &[
            "Look for a withdrawal in `tenure balance transfers`, and bring the coins back.",
            "If they are gone for good, lower a position with `tenure position adjust` and a negative \
             `--by`.",
            "Set a short position to zero with the `tenure position adjust` that the problem names.",
        ],
        manual: "reconciliation.md#trades-by-hand",
    },
    Runbook {
        code: "position_stranded",
        severity: "warning",
        meaning: "A position or open orders are left under a name that the desk no longer has, so no bot \
                  manages them.",
        steps: &[
            "If the name was removed by mistake, add it to the desk file again.",
            "Otherwise move the position first, as the problem's `next` says. Cancel an old stop only once \
             the new bot has its own.",
        ],
        manual: "desk.md#rename-or-remove-a-strategy",
    },
    Runbook {
        code: "price_ignored",
        severity: "warning",
        meaning: "A bot has reported a fill whose price is off the exchange's by more than half. The fill \
                  counts at the exchange's price.",
        steps: &["Look for a wrong unit or a swapped field in the bot's report. The problem ends after 15 \
             minutes."],
        manual: "ccxt.md#send-orders-yourself",
    },
    Runbook {
        code: "fees_left_out",
        severity: "note",
        meaning: "Fees were paid in an asset without a price, so they do not count towards \
                  `daily_loss_max` yet.",
        steps: &["Wait for the leader's next reading. At a venue that it does not read, add a bridge."],
        manual: "desk.md#daily-limits",
    },
];
