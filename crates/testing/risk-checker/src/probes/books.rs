//! Probes of the books: positions, open orders, prices and the counters of the day must equal the model's.
//!
//! A difference is named after the event that caused it.
//!
//! Each `compare_` function reads figures from the state machine (`found`) and from the model (`expected`),
//! and records a violation of the given `kind` if they differ. A *place* is the key of a position.

use domain::orders::Reason;
use domain::trading::Total;

use crate::model::reports::{Booking, Defect};
use crate::names::{NAMES, money, price, total};
use crate::run::Run;
use crate::step::{Event, Fact, FeeAsset, Report, Source};
use crate::terms::{Account, BALANCE_UNIT, Money, Owner, Place, Side, Strategy, Symbol, Table};
use crate::violation::Kind;

impl Run {
    /// Judges the answer to a report, and has the model follow it. Returns how its trade was booked.
    pub(crate) fn follow_report(&mut self, report: &Report, reasons: &[Reason]) -> Option<Booking> {
        let defect = self.model.defect_of(report);
        let (kind, holds) = match defect {
            None => (Kind::ReportRefused, reasons.is_empty()),
            Some(Defect::WrongSymbol) => (Kind::MisdirectedReportTaken, !reasons.is_empty()),
            Some(Defect::OnGatewayAccount) => (Kind::GatewayReportTaken, reasons == [Reason::AccountMode]),
            Some(Defect::AbsurdFee) => (Kind::AbsurdFeeTaken, !reasons.is_empty()),
        };
        self.tally.check(kind, holds, || {
            format!("the report on order o{} is answered with {reasons:?}", report.order)
        });

        if defect.is_some() {
            return None;
        }
        self.model.report(report)
    }

    /// Compares the figures that an event can change. `touched` is the position that the event is about, and
    /// `booking` how the model has booked its trade. Each arm chooses the `Kind` under which a difference is
    /// reported.
    pub(super) fn probe_books(&mut self, event: &Event, touched: Option<Place>, booking: Option<Booking>) {
        match (*event, touched, booking) {
            (Event::Report(report), Some(place), Some(booking)) => self.probe_trade(&report, place, booking),
            (Event::Report(report), Some(place), None) => {
                let is_untrusted_claim =
                    !self.model.is_trusted(&report) && !matches!(report.fact, Fact::Acknowledged);
                let kind = if is_untrusted_claim { Kind::UntrustedReportCloses } else { Kind::BooksDiffer };
                self.compare_position(kind, place);
            }
            (Event::Submit(request), Some(place), _) if request.target.is_some() => {
                self.compare_position(Kind::ListMiscounted, place);
            }
            (_, Some(place), _) => self.compare_position(Kind::BooksDiffer, place),
            (Event::Price(symbol, _), ..) => {
                self.compare_days(self.kind_for_day(symbol, symbol == Symbol::Bnb), symbol)
            }
            (Event::Edit(_), ..) if !self.model.books.positions.is_empty() => {
                self.compare_all(Kind::DeskChangeAltersBooks)
            }
            (Event::RollDay { .. } | Event::SetDay, ..) => self.probe_all_books(),
            _ => {}
        }
    }

    pub(super) fn probe_all_books(&mut self) {
        self.compare_all(Kind::BooksDiffer);
    }

    /// Checks that a node which starts from a snapshot of this state would have the same books.
    pub(super) fn probe_image(&mut self) {
        let is_equal = self.cluster.equals_its_image();
        self.tally.check(Kind::ImageDiffers, is_equal, || {
            "the state differs from the one that its image gives".to_owned()
        });
    }

    /// Compares everything that a reported trade can change: its position, prices, cash and the counters of
    /// the day.
    fn probe_trade(&mut self, report: &Report, place: Place, booking: Booking) {
        let kind_of_booking = match booking {
            Booking::AsReported => None,
            Booking::Refuted => Some(Kind::RefutedPriceUsed),
            Booking::SecondSource => Some(Kind::BotOverridesExchange),
            Booking::AmountAdded | Booking::Repeated => Some(Kind::RepeatedFillCounts),
        };
        self.compare_position(kind_of_booking.unwrap_or(Kind::BooksDiffer), place);

        // All accounts are compared, because a bot's report must not set the price of another account.
        for account in Account::ALL {
            let kind = match report.source {
                _ if booking == Booking::Refuted => Kind::RefutedPriceUsed,
                Source::Bot if !self.model.is_trusted(report) => Kind::UntrustedReportSetsPrice,
                Source::Bot if account != place.account => Kind::BotSetsForeignPrice,
                Source::Bot | Source::Exchange => Kind::BooksDiffer,
            };
            self.compare_price(kind, account, place.symbol);
        }

        self.compare_cash();

        let has_bnb_fee = matches!(report.fact, Fact::Trade(trade) if trade.fee_in(FeeAsset::Bnb) != 0);
        self.compare_days(
            kind_of_booking.unwrap_or(self.kind_for_day(place.symbol, has_bnb_fee)),
            place.symbol,
        );
    }

    /// Returns the name for a difference in the counters of the day, after its likely cause: a fee in BNB, or
    /// a sale by hand from the holdings.
    fn kind_for_day(&self, symbol: Symbol, concerns_bnb: bool) -> Kind {
        // Asks whether the holdings would cover the smallest sale, −1: a purchase may just have closed the
        // position by hand.
        let by_hand = Place { account: Account::Main, symbol, strategy: None };
        let has_cover = self.model.books.positions.contains_key(&by_hand)
            && self.model.books.sold_from_holdings(by_hand, -1) > 0;
        match (concerns_bnb, has_cover) {
            (true, _) => Kind::ThirdAssetFeeLeftOut,
            (false, true) => Kind::CoveredSaleMakesProfit,
            (false, false) => Kind::BooksDiffer,
        }
    }

    fn compare_all(&mut self, kind: Kind) {
        let places: Vec<Place> = self.model.books.positions.keys().copied().collect();
        places.into_iter().for_each(|place| self.compare_position(kind, place));

        for symbol in Symbol::TRADED {
            Account::ALL.into_iter().for_each(|account| self.compare_price(kind, account, symbol));
            self.compare_days(kind, symbol);
        }
    }

    /// Compares the quantity of a position, the open quantity on each side, and the number of its open
    /// orders.
    fn compare_position(&mut self, kind: Kind, place: Place) {
        let state = &self.cluster.state;
        let orders = &self.model.orders;
        let key = NAMES.position(place);
        let open = state.desk().exposures.own(&key);
        let found = [state.trading().quantity(&key), open.buy, open.sell];

        let [buying, selling] = [Side::Buy, Side::Sell].map(|side| orders.committed(place, side, None));
        let expected = [self.model.books.position(place), buying, selling];
        let count = orders.open().filter(|order| order.place == place).count() as u64;

        self.tally.check(kind, found == expected.map(total) && open.orders == count, || {
            let expected = expected.map(total);
            format!(
                "position, buys and sales of {place} are {found:?} in {} orders, not {expected:?} in {count}",
                open.orders
            )
        });
    }

    /// Compares the money that trades have moved on the gateway account, and the allowance for amounts that
    /// are not known yet.
    fn compare_cash(&mut self) {
        let balances = self.cluster.state.trading().books().balances_of(&NAMES.account(Account::Main));
        let Some(balance) = balances.map(|balances| balances.of(&NAMES.quote)) else {
            return;
        };

        let cash = self.model.books.cash;
        let found = [balance.fills, balance.tolerance()];
        let expected =
            [cash.received, cash.unrounded_trades * BALANCE_UNIT].map(|sum| Total::from(money(sum)));
        self.tally.check(Kind::RoundedAmountMisbooked, found == expected, || {
            format!("the money of the trades and its tolerance are {found:?}, not {expected:?}")
        });
    }

    fn compare_price(&mut self, kind: Kind, account: Account, symbol: Symbol) {
        let trading = self.cluster.state.trading();
        let found =
            trading.market_price(&NAMES.account(account), &NAMES.symbol(symbol), self.model.wall_ms());
        let expected = self.model.prices.for_account(&self.model.desk, account, symbol);

        self.tally.check(kind, found == expected.map(price), || {
            format!(
                "the price of {} for account {} is {found:?}, not {expected:?}",
                symbol.name(),
                account.name()
            )
        });
    }

    /// Compares the counters of the day of each owner: over all symbols, and in one.
    fn compare_days(&mut self, kind: Kind, symbol: Symbol) {
        let trading = self.cluster.state.trading();
        let owners = Account::ALL.map(Owner::Account).into_iter().chain(Strategy::ALL.map(Owner::Strategy));
        let tables = owners.flat_map(|owner| [None, Some(symbol)].map(|symbol| Table { owner, symbol }));

        let mut difference = None;
        let has_position =
            |table: &Table| self.model.books.positions.keys().any(|place| table.covers(*place));
        for table in tables.filter(has_position) {
            let key = NAMES.table(table);
            let found =
                [trading.figures().day_notional(&key, &NAMES.quote), trading.day_loss(&key, &NAMES.quote)];
            let day = self.model.books.today(table);
            if found != [day.notional, day.loss].map(|sum| Total::from(money(sum))) {
                let notional = Money(day.notional);
                let loss = Money(day.loss);
                difference = Some(format!(
                    "notional and loss of the day of {table} are {found:?}, not [{notional}, {loss}]"
                ));
            }
        }
        self.tally.check(kind, difference.is_none(), || difference.unwrap_or_default());
    }
}
