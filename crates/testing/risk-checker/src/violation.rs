//! Kinds of violation, and the tally of the probes that look for them.

use std::fmt;

use crate::step::Event;

macro_rules! kinds {
    ($($kind:ident = $name:literal,)+) => {
        /// Way in which the state machine can break a rule. Each kind has one probe.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Kind {
            $($kind,)+
        }

        impl Kind {
            pub(crate) const ALL: &[Self] = &[$(Self::$kind,)+];

            pub(crate) fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)+
                }
            }
        }
    };
}

kinds! {
    // An order that must pass is refused.
    LossLimitTrapsExit = "loss-limit-traps-exit",
    PositionLimitTrapsExit = "position-limit-traps-exit",
    SizeLimitTrapsExit = "size-limit-traps-exit",
    MissingPriceTrapsExit = "missing-price-traps-exit",
    ReduceOnlyTrapsExit = "reduce-only-traps-exit",
    FullStoreTrapsExit = "full-store-traps-exit",
    FullStoreLocksOut = "full-store-locks-out",
    CoveredSaleUsesLimit = "covered-sale-uses-limit",
    StopCannotMove = "stop-cannot-move",
    ReplacementCountsTwice = "replacement-counts-twice",
    RefusedWithoutCause = "refused-without-cause",
    GateWithholdsExit = "gate-withholds-exit",
    ReducingOrderTrapped = "reducing-order-trapped",
    AmendmentRefused = "amendment-refused",

    // An order that must be refused passes.
    LeaseIgnored = "lease-ignored",
    NameIgnored = "name-ignored",
    SwitchIgnored = "switch-ignored",
    CollarIgnored = "collar-ignored",
    MissingPriceIgnored = "missing-price-ignored",
    SizeLimitExceeded = "size-limit-exceeded",
    PositionLimitExceeded = "position-limit-exceeded",
    LossLimitIgnored = "loss-limit-ignored",
    LongOnlyIgnored = "long-only-ignored",
    HoldingsOffered = "holdings-offered",
    SaleMiscut = "sale-miscut",
    ExitReversesPosition = "exit-reverses-position",
    OverfillMakesRoom = "overfill-makes-room",
    UnassignedTradeIgnored = "unassigned-trade-ignored",
    ReserveUnbounded = "reserve-unbounded",
    ReplacementExceedsLimit = "replacement-exceeds-limit",
    ReplacementNeedlesslyConditional = "replacement-needlessly-conditional",
    GateSendsStoppedOrder = "gate-sends-stopped-order",
    PositionModeIgnored = "position-mode-ignored",
    HedgeSidesNetted = "hedge-sides-netted",
    MinimumNotionalIgnored = "minimum-notional-ignored",
    RestrictionIgnored = "restriction-ignored",
    AmendmentExceedsLimit = "amendment-exceeds-limit",
    WrongOrderAmended = "wrong-order-amended",

    // Cancels and stops.
    CancelRefused = "cancel-refused",
    StrandedOrderStays = "stranded-order-stays",
    StrandedPositionStays = "stranded-position-stays",
    FailedReplacementCancelsOrder = "failed-replacement-cancels-order",
    OrderEscapesCancel = "order-escapes-cancel",
    CrashKeepsOrders = "crash-keeps-orders",
    SurplusStopKept = "surplus-stop-kept",
    ProtectiveStopCanceled = "protective-stop-canceled",
    KeptListIsCanceled = "kept-list-is-canceled",
    CancelSparesOtherLeg = "cancel-spares-other-leg",
    CanceledWithoutCause = "canceled-without-cause",
    StopsMiscounted = "stops-miscounted",
    ReducingStopCanceled = "reducing-stop-canceled",

    // Flatten.
    FlattenRefused = "flatten-refused",
    FlattenOrderCanceled = "flatten-order-canceled",
    FlattenReversesPosition = "flatten-reverses-position",
    FlattenSellsHoldings = "flatten-sells-holdings",
    ClosedWithoutCause = "closed-without-cause",

    // Advice and problems.
    AdviceLacksLimitExits = "advice-lacks-limit-exits",
    AdviceLacksUnassigned = "advice-lacks-unassigned",
    AdviceLacksCancelFirst = "advice-lacks-cancel-first",
    ExitRefusedMissing = "exit-refused-missing",
    ExitRefusedLingers = "exit-refused-lingers",
    PriceIgnoredMissing = "price-ignored-missing",
    PriceIgnoredLingers = "price-ignored-lingers",
    StopCanceledMissing = "stop-canceled-missing",
    StopCanceledLingers = "stop-canceled-lingers",
    UnassignedMissing = "unassigned-missing",
    UnassignedLingers = "unassigned-lingers",
    CoinsMissingMissing = "lack-of-coins-missing",
    CoinsMissingLingers = "lack-of-coins-lingers",
    StrandedMissing = "stranded-missing",
    StrandedLingers = "stranded-lingers",
    DayAheadMissing = "day-ahead-missing",
    DayAheadLingers = "day-ahead-lingers",
    FeesLeftOutMissing = "fees-left-out-missing",
    FeesLeftOutLingers = "fees-left-out-lingers",
    StopFailedMissing = "stop-failed-missing",

    // The books differ from the model's. These come last: see `spoils_books`.
    GatewayReportTaken = "gateway-report-taken",
    MisdirectedReportTaken = "misdirected-report-taken",
    AbsurdFeeTaken = "absurd-fee-taken",
    ReportRefused = "report-refused",
    UntrustedReportCloses = "untrusted-report-closes",
    UntrustedReportSetsPrice = "untrusted-report-sets-price",
    BotSetsForeignPrice = "bot-sets-foreign-price",
    RefutedPriceUsed = "refuted-price-used",
    BotOverridesExchange = "bot-overrides-exchange",
    RepeatedFillCounts = "repeated-fill-counts",
    ThirdAssetFeeLeftOut = "third-asset-fee-left-out",
    CoveredSaleMakesProfit = "covered-sale-makes-profit",
    ListMiscounted = "list-miscounted",
    RoundedAmountMisbooked = "rounded-amount-misbooked",
    DeskChangeAltersBooks = "desk-change-alters-books",
    DayResetEarly = "day-reset-early",
    DayStartSkipped = "day-start-skipped",
    BooksDiffer = "books-differ",
    StopMisbooked = "stop-misbooked",
    AmendmentMisbooked = "amendment-misbooked",
    ExternalOrderMisbooked = "external-order-misbooked",
    IncomeMisbooked = "income-misbooked",
    RepeatedIncomeCounts = "repeated-income-counts",
    FindingMisbooked = "finding-misbooked",
    FuturesBooksDiffer = "futures-books-differ",
    ImageDiffers = "image-differs",
}

#[derive(Clone, Debug)]
pub(crate) struct Violation<E = Event> {
    pub(crate) kind: Kind,
    /// Index of the step after which it was seen.
    pub(crate) step: usize,
    pub(crate) detail: String,
    /// Requests that show it, and that were no steps of the run.
    pub(crate) probe: Vec<E>,
}

/// Results of the probes of one run.
#[derive(Clone, Debug)]
pub(crate) struct Tally<E = Event> {
    /// Number of times that the probe of each of [`Kind::ALL`] applied.
    pub(crate) applied: Vec<u64>,
    /// First violation of each kind.
    pub(crate) violations: Vec<Violation<E>>,
    /// Index of the step that is being probed.
    pub(crate) step: usize,
    /// Requests that are being probed, and that are no steps of the run.
    pub(crate) probe: Vec<E>,
}

impl Kind {
    /// Returns whether the books differ afterwards. The run then ends, because every later finding could be a
    /// consequence.
    fn spoils_books(self) -> bool {
        self >= Self::GatewayReportTaken
    }
}

impl<E: Clone> Tally<E> {
    pub(crate) fn new() -> Self {
        Self { applied: vec![0; Kind::ALL.len()], violations: Vec::new(), step: 0, probe: Vec::new() }
    }

    /// Counts a probe that applies, and records a violation unless its rule holds. Only the first violation
    /// of each kind is kept, and none after the books have differed.
    pub(crate) fn check(&mut self, kind: Kind, holds: bool, detail: impl FnOnce() -> String) {
        self.applied[kind as usize] += 1;
        if !holds && self.find(kind).is_none() && !self.are_books_spoiled() {
            self.violations.push(Violation {
                kind,
                step: self.step,
                detail: detail(),
                probe: self.probe.clone(),
            });
        }
    }

    pub(crate) fn find(&self, kind: Kind) -> Option<&Violation<E>> {
        self.violations.iter().find(|violation| violation.kind == kind)
    }

    /// Returns whether the figures of the state machine and the model have differed. Nothing is recorded
    /// after that, so it is the last violation.
    pub(crate) fn are_books_spoiled(&self) -> bool {
        self.violations.last().is_some_and(|violation| violation.kind.spoils_books())
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}
