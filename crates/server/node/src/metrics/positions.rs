//! Positions, profit, margin and use of limits of each account, in a number of series that does not grow with
//! its symbols.
//!
//! The state is locked for a few symbols at a time, so that a large desk does not hold up the log.

use std::collections::BTreeMap;

use access::ReadScope;
use consensus::Replica;
use domain::orders::PositionSide;
use domain::orders::reason::Limit;
use domain::trading::Total;
use domain::trading::futures::PositionName;
use domain::trading::futures::margin::{AssetMargin, MarginView};
use domain::trading::position::Position;
use domain::trading::venue::{Instrument, Market};
use domain::{AccountId, Asset, Decimal, State};

use super::instrument::{Samples, by, nested, optional};

/// Maximum number of positions of an account that have a series of their own: those of the greatest value, or
/// the nearest to liquidation.
const POSITION_SERIES_MAX: usize = 100;

/// Maximum number of symbols that are read under one lock.
const SYMBOLS_PER_LOCK_MAX: usize = 100;

#[derive(Default)]
pub(super) struct AccountFigures {
    /// Open positions, the greatest value first: name, quantity, and value in the quote asset.
    open: Vec<(PositionName, f64, f64)>,
    /// Open futures positions, the nearest to liquidation first.
    leveraged: Vec<(PositionName, MarginView)>,
    margins: BTreeMap<Asset, AssetMargin>,
    pub(super) funding: BTreeMap<Asset, f64>,
    pub(super) profit: BTreeMap<Asset, f64>,
    /// The greatest used share of each kind of limit.
    pub(super) limits: BTreeMap<Limit, f64>,
}

/// Returns the figures of each account of the desk that is in the read scope.
pub(super) fn read(replica: &Replica, read_scope: &ReadScope) -> BTreeMap<AccountId, AccountFigures> {
    // The block ends the first lock of the state.
    let (mut figures, mut symbols): (BTreeMap<_, AccountFigures>, Vec<_>) = {
        let state = replica.local();
        let accounts =
            state.trading().configuration.accounts().filter(|account| read_scope.has_account(&account.id));
        (
            accounts.map(|account| (account.id.clone(), AccountFigures::new(&state, &account.id))).collect(),
            Vec::from_iter(state.desk().risk().traded_symbols()),
        )
    };
    symbols.retain(|(account, _)| figures.contains_key(account));

    // Each batch locks the state anew, so that the log can be applied in between.
    for batch in symbols.chunks(SYMBOLS_PER_LOCK_MAX) {
        let state = replica.local();
        // `symbols` comes from a sorted set, so each batch is sorted.
        let is_wanted = |account: &_, symbol: &_| {
            batch.binary_search_by(|pair| (&pair.0, &pair.1).cmp(&(account, symbol))).is_ok()
        };
        for position in state.desk().risk().positions(is_wanted) {
            let instrument = state.trading().configuration.instrument_of(&position.account, &position.symbol);
            figures.entry(position.account.clone()).or_default().add(position, instrument);
        }
    }

    // Only the first positions get a series: the greatest in value, and the nearest to liquidation.
    for account in figures.values_mut() {
        account.open.sort_by(|(_, _, value), (_, _, other_value)| other_value.total_cmp(value));
        account.leveraged.sort_by_key(|(_, margin)| margin.liquidation_distance_bps.unwrap_or(u32::MAX));
    }
    figures
}

impl AccountFigures {
    fn new(state: &State, account: &AccountId) -> Self {
        let margins = state.trading().books().futures_of(account).map(|books| books.margins.assets.clone());
        Self { margins: margins.unwrap_or_default(), ..Self::default() }
    }

    pub(super) fn open_count(&self) -> u64 {
        self.open.len() as u64
    }

    /// Returns the quantities of the open positions with the greatest value.
    pub(super) fn largest(&self) -> impl Iterator<Item = (&PositionName, f64)> {
        self.open.iter().take(POSITION_SERIES_MAX).map(|(name, quantity, _)| (name, *quantity))
    }

    /// Returns a figure of the futures positions that are nearest to liquidation.
    pub(super) fn riskiest(
        &self,
        figure: fn(&MarginView) -> Option<f64>,
    ) -> impl Iterator<Item = (&PositionName, f64)> {
        let riskiest = self.leveraged.iter().take(POSITION_SERIES_MAX);
        riskiest.filter_map(move |(name, margin)| Some((name, figure(margin)?)))
    }

    /// Returns a figure of the account's margin in each asset.
    pub(super) fn margin(&self, figure: fn(&AssetMargin) -> Decimal) -> impl Iterator<Item = (&Asset, f64)> {
        self.margins.iter().map(move |(asset, margin)| (asset, float(figure(margin).into())))
    }

    /// Adds one row of the desk's positions: that of a whole account, or that of one of its strategies.
    fn add(&mut self, position: Position, instrument: Option<&Instrument>) {
        for usage in &position.limits {
            let share = float(usage.used) / float(usage.allowed.into());
            let greatest = self.limits.entry(usage.limit).or_default();
            // With a limit of zero any use gives an infinite share, which counts as 1.
            *greatest = greatest.max(if share.is_infinite() { share.signum() } else { share });
        }

        // The row of the whole account contains those of its strategies, which count only for their limits.
        if position.strategy.is_some() {
            return;
        }
        if let Some((value, instrument)) = position.value.zip(instrument) {
            *self.profit.entry(instrument.quote.clone()).or_default() += float(value.profit);
        }
        // Only futures (`Linear`) have funding.
        if let Some(instrument) = instrument.filter(|instrument| instrument.market == Market::Linear) {
            *self.funding.entry(instrument.quote.clone()).or_default() += float(position.income);
        }

        let name = (position.symbol, position.position_side);
        self.leveraged.extend(position.margin.map(|margin| (name.clone(), margin)));
        if !position.quantity.is_zero() {
            let quantity = float(position.quantity);
            let price = position.value.map_or(0.0, |value| float(value.price.into()));
            self.open.push((name, quantity, (quantity * price).abs()));
        }
    }
}

/// Labels the values of positions. Only hedge mode has `position_side`, so the series of other accounts stay
/// as they are.
pub(super) fn by_position<'a>(values: impl Iterator<Item = (&'a PositionName, f64)>) -> Samples {
    let of_side = |side: PositionSide, value: f64| match side {
        PositionSide::Both => optional(Some(value)),
        PositionSide::Long | PositionSide::Short => by("position_side", [(side, value)]),
    };
    nested("symbol", values.map(|((symbol, side), value)| (symbol, of_side(*side, value))))
}

/// Converts an exact amount to the nearest `f64`.
pub(super) fn float(amount: Total) -> f64 {
    amount.to_string().parse().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_hedge_mode_labels_its_sides() {
        let names: [PositionName; 3] = PositionSide::ALL.map(|side| ("BTCUSDT".parse().unwrap(), side));
        let samples = by_position(names.iter().map(|name| (name, 1.0)));

        let labels: Vec<Vec<&str>> = samples
            .iter()
            .map(|(labels, _)| labels.iter().map(|(_, value)| value.as_str()).collect())
            .collect();
        assert_eq!(labels, [&["BTCUSDT"][..], &["LONG", "BTCUSDT"], &["SHORT", "BTCUSDT"]]);
    }
}
