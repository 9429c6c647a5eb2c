//! Orders that a limit keeps refusing. The state keeps no denied order, so the leader notes them as it
//! applies its entries. A new leader begins anew.

use std::collections::BTreeMap;

use domain::orders::reason::{Limit, LimitScope};
use domain::orders::{Intent, Reason, Side, Status};
use domain::trading::PositionKey;
use domain::{Activity, LogTime};

use crate::limits::{REFUSAL_PAUSE_MS_MAX, REFUSAL_SERIES_MAX};

/// The refusals of one position's orders on one side, since the last of them that has passed.
#[derive(Clone, Debug)]
pub struct RefusalSeries {
    /// The last order, with the reason against it and the limit which that names.
    pub intent: Intent,
    pub reason: Reason,
    pub limit: (Limit, LimitScope),
    pub first_at: LogTime,
    pub last_at: LogTime,
    pub count: u64,
}

#[derive(Debug, Default)]
pub struct Refusals(BTreeMap<(PositionKey, Side), RefusalSeries>);

impl Refusals {
    /// Returns the series whose bots have not given up.
    pub fn going_on(&self, now: LogTime) -> impl Iterator<Item = &RefusalSeries> {
        self.0.values().filter(move |series| series.goes_on(now))
    }

    pub(super) fn note(&mut self, activity: &Activity, now: LogTime) {
        match activity {
            Activity::OrderRefused { intent, reasons, .. } => self.add(intent, reasons, now),
            Activity::Order { order, status: Status::Submitting, .. } if !self.0.is_empty() => {
                if let Some(intent) = order.intent() {
                    self.0.remove(&key_of(intent));
                }
            }
            _ => {}
        }
    }

    fn add(&mut self, intent: &Intent, reasons: &[Reason], now: LogTime) {
        let Some((reason, limit)) = reasons.iter().find_map(|it| Some((it.clone(), limit_of(it)?))) else {
            return;
        };

        let key = key_of(intent);
        let earlier = self.0.remove(&key).filter(|series| series.goes_on(now));
        let (first_at, count) = earlier.map_or((now, 1), |series| (series.first_at, series.count + 1));

        if self.0.len() >= REFUSAL_SERIES_MAX {
            self.0.retain(|_, series| series.goes_on(now));
        }
        if self.0.len() < REFUSAL_SERIES_MAX {
            let intent = intent.clone();
            self.0.insert(key, RefusalSeries { intent, reason, limit, first_at, last_at: now, count });
        }
    }
}

impl RefusalSeries {
    fn goes_on(&self, now: LogTime) -> bool {
        now < self.last_at.plus_ms(REFUSAL_PAUSE_MS_MAX)
    }
}

fn key_of(intent: &Intent) -> (PositionKey, Side) {
    (PositionKey::of(intent), intent.side)
}

fn limit_of(reason: &Reason) -> Option<(Limit, LimitScope)> {
    match reason {
        Reason::Limit { limit, scope, .. } => Some((*limit, *scope)),
        Reason::Collar { scope, .. } => Some((Limit::PriceCollar, *scope)),
        _ => None,
    }
}
