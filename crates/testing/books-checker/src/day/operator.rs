//! The operator, who runs the commands that `tenure reconcile report` advises, without a look at the
//! exchange.

use std::time::Duration;

use rand::RngExt;
use rust_decimal::Decimal;
use tokio::time::sleep;
use tonic::{Request, Status};
use wire::v1;
use wire::v1::account_service_server::AccountService;
use wire::v1::config_service_server::ConfigService;
use wire::v1::order_service_server::OrderService;

use super::Day;
use crate::cluster::reason;
use crate::desk::{ACCOUNT, GRID, HOLDINGS_SYMBOL, OWN_SYMBOL, TREND, base_of};
use crate::judge::number;

/// Number of times that the operator verifies the account and follows the report, before giving up.
const ROUNDS_MAX: usize = 8;

/// Time for which the operator waits for a verification. Without a journal it is that of a comparison.
const RUN_TIME_MAX_SECONDS: usize = 120;
const COMPARISON_TIME: Duration = Duration::from_secs(60);

/// A command in a line of the report.
struct Advice<'a>(Vec<&'a str>);

impl Day {
    /// Verifies the account and follows the report, until it agrees.
    pub(super) async fn settle(&mut self) {
        for round in 0..ROUNDS_MAX {
            self.is_last_resort = round >= ROUNDS_MAX / 2;
            self.verify().await;
            self.judge.look(&self.exchange, &self.cluster).await;
            if self.follow_report().await {
                return;
            }
        }
    }

    /// Runs each command that the report advises. Returns whether it has agreed instead.
    pub(super) async fn follow_report(&mut self) -> bool {
        let lines = self.cluster.report().await.discrepancies;
        for line in &lines {
            tracing::info!("{} {line:?}", self.exchange.clock.now_ms());
            if let Err(refusal) = self.follow(line).await {
                tracing::info!("refused: {}", refusal.message());
            }
        }

        // After a restore the kill switch is engaged, and so is that of a mass cancel.
        if !lines.iter().any(|line| ["closed", "restored_orders"].contains(&&*line.code)) {
            for scope in [v1::Scope::All, v1::Scope::Account] {
                let _ = self.set_kill_switch(scope, false).await;
            }
        }
        lines.is_empty()
    }

    /// Does what `tenure reconcile run` does.
    async fn verify(&self) {
        if !self.plan.has_journal() {
            return sleep(COMPARISON_TIME).await;
        }

        let request = v1::VerifyRequest { account: ACCOUNT.into(), ..Default::default() };
        self.cluster.accounts().verify(Request::new(request)).await.expect("the account has a journal");
        for _ in 0..RUN_TIME_MAX_SECONDS {
            sleep(Duration::from_secs(1)).await;
            let report = self.cluster.report().await;
            if report.run.is_none() && report.discrepancies.iter().all(|line| line.code != "balance_pending")
            {
                return;
            }
        }
    }

    async fn follow(&mut self, line: &v1::Discrepancy) -> Result<(), Status> {
        // Of two commands for a sale by hand, the first is for a strategy's part.
        let choice = line.next.split("; if it has sold only holdings").next().unwrap_or_default();
        let command = choice.rsplit("tenure ").next().unwrap_or_default();
        let advice = Advice(command.split(' ').collect());

        match advice.0[..] {
            ["reconcile", "accept", id, ..] => self.accept(id.parse().expect("an id is a number")).await,
            ["position", "adjust", ..] => self.give_away(&advice).await,
            ["journal", "assign", ..] => self.assign(&advice).await,
            ["kill-switch", "engage", ..] => self.set_kill_switch(v1::Scope::Account, true).await,
            ["order", "unresolved"] => self.resolve(&line.what).await,
            ["status"] if line.code == "coins_missing" && self.is_last_resort => self.write_off_coins().await,
            _ => Ok(()),
        }
    }

    async fn accept(&mut self, id: u64) -> Result<(), Status> {
        let request = v1::AcceptFindingRequest { id, reason: reason(), ..Default::default() };
        self.cluster.accounts().accept_finding(Request::new(request)).await?;
        self.judge.note_acceptance();
        self.count("accepted findings");
        Ok(())
    }

    /// Returns a sale of long-term coins to the holdings, and gives all other trades to a strategy once the
    /// report offers that. It never does if the exchange has forgotten the strategy's purchase, so in the
    /// end that sale goes to the holdings too, as advised.
    async fn give_away(&mut self, advice: &Advice<'_>) -> Result<(), Status> {
        let named = advice.option("--strategy");
        let offers_any = advice.0.contains(&"[--strategy");
        let offers_strategy = offers_any || !named.is_empty();
        let is_of_holdings =
            advice.option("--symbol") == HOLDINGS_SYMBOL || self.is_last_resort && !offers_strategy;
        if !is_of_holdings && !offers_strategy {
            return Ok(());
        }
        if !is_of_holdings && offers_any && self.plan.has_journal() && self.random.random() {
            return self.assign(advice).await;
        }

        let strategy = if offers_any { TREND } else { named };
        let request = v1::AdjustPositionRequest {
            account: ACCOUNT.into(),
            strategy: if is_of_holdings { "" } else { strategy }.into(),
            symbol: advice.option("--symbol").into(),
            by: advice.option("--by").into(),
            from: advice.source().into(),
            reason: reason(),
            ..Default::default()
        };
        self.cluster.accounts().adjust_position(Request::new(request)).await?;
        self.count("adjustments");
        Ok(())
    }

    /// Takes the coins that a forgotten sale has sold out of their position, as `tenure status` advises.
    async fn write_off_coins(&mut self) -> Result<(), Status> {
        let accounts = self.cluster.accounts();
        let balances = accounts.balances(Request::new(Default::default())).await?.into_inner().balances;
        let filter =
            v1::PositionsRequest { strategy: TREND.into(), symbol: OWN_SYMBOL.into(), ..Default::default() };
        let positions = accounts.positions(Request::new(filter)).await?.into_inner().positions;

        let held = balances.iter().filter(|it| it.asset == base_of(OWN_SYMBOL)).map(|it| number(&it.actual));
        let missing =
            positions.iter().map(|it| number(&it.quantity)).sum::<Decimal>() - held.sum::<Decimal>();
        let request = v1::AdjustPositionRequest {
            account: ACCOUNT.into(),
            strategy: TREND.into(),
            symbol: OWN_SYMBOL.into(),
            by: (-missing).to_string(),
            reason: reason(),
            ..Default::default()
        };
        accounts.adjust_position(Request::new(request)).await.map(drop)
    }

    async fn assign(&mut self, advice: &Advice<'_>) -> Result<(), Status> {
        let request = v1::AssignRequest {
            account: ACCOUNT.into(),
            strategy: TREND.into(),
            symbol: advice.option("--symbol").into(),
            from: advice.source().into(),
            reason: reason(),
            ..Default::default()
        };

        // Several bots can have made restored trades, so one order goes to the other strategy first.
        if request.from() == v1::PositionSource::Restored
            && let Some(order) = self.last_unassigned_order(&request.symbol).await
        {
            let of_order =
                v1::AssignRequest { strategy: GRID.into(), order_ids: vec![order], ..request.clone() };
            if self.cluster.accounts().assign(Request::new(of_order)).await.is_ok() {
                self.judge.owners.note_assignment(order);
                self.count("assignments of orders");
            }
        }

        match self.cluster.accounts().assign(Request::new(request.clone())).await {
            Err(refusal) if refusal.message().contains("with --orders") => {
                self.assign_each_order(&request).await?;
                if self.is_last_resort {
                    self.adjust_rest(request).await?;
                }
            }
            assigned => _ = assigned?,
        }
        self.count("assignments");
        Ok(())
    }

    /// Assigns the orders one by one. The journal also lists those that are assigned already, which are
    /// refused.
    async fn assign_each_order(&mut self, request: &v1::AssignRequest) -> Result<(), Status> {
        let mut rows = self.cluster.journal().await;
        rows.retain(|row| row.kind == "trade" && row.symbol() == request.symbol && row.strategy.is_none());

        for order in std::collections::BTreeSet::from_iter(rows.iter().filter_map(|row| row.order_id)) {
            let of_order = v1::AssignRequest { order_ids: vec![order], ..request.clone() };
            match self.cluster.accounts().assign(Request::new(of_order)).await {
                Ok(_) => self.judge.owners.note_assignment(order),
                Err(refusal) if refusal.code() != tonic::Code::FailedPrecondition => return Err(refusal),
                Err(_) => {}
            }
        }
        Ok(())
    }

    /// Moves the restored trades that have no order, as the refusal of their assignment advises.
    async fn adjust_rest(&self, assignment: v1::AssignRequest) -> Result<(), Status> {
        let v1::AssignRequest { account, strategy, symbol, from, reason, .. } = assignment;
        let lines = self.cluster.report().await.discrepancies;
        let mut rests = lines.iter().filter(|line| line.code == "restored_position");
        let Some((by, _)) = rests.find_map(|line| line.what.split_once(&format!(" in {symbol} "))) else {
            return Ok(());
        };

        let by = by.into();
        let request =
            v1::AdjustPositionRequest { account, strategy, symbol, by, from, reason, ..Default::default() };
        self.cluster.accounts().adjust_position(Request::new(request)).await.map(drop)
    }

    async fn last_unassigned_order(&self, symbol: &str) -> Option<u64> {
        let mut rows = self.cluster.journal().await.into_iter();
        rows.rfind(|row| row.kind == "trade" && row.symbol() == symbol && row.strategy.is_none())?.order_id
    }

    /// Engages a kill switch with a mass cancel, or releases it.
    async fn set_kill_switch(&self, scope: v1::Scope, engaged: bool) -> Result<(), Status> {
        let name = if scope == v1::Scope::Account { ACCOUNT } else { "" };
        let request = v1::SetKillSwitchRequest {
            subject: Some(v1::Subject { scope: scope.into(), name: name.into() }),
            engaged,
            cancel_except_stops: engaged,
            reason: reason(),
            ..Default::default()
        };
        self.cluster.config().set_kill_switch(Request::new(request)).await.map(drop)
    }

    /// Resolves the orders that a line names, as far as they need an operator.
    async fn resolve(&mut self, what: &str) -> Result<(), Status> {
        for order_id in what.split([' ', ',']).filter_map(|word| word.parse().ok()) {
            let request = v1::ResolveRequest { order_id, reason: reason(), ..Default::default() };
            if self.cluster.orders().resolve(Request::new(request)).await.is_ok() {
                self.count("resolved orders");
            }
        }
        Ok(())
    }
}

impl Advice<'_> {
    fn option(&self, name: &str) -> &str {
        self.0.windows(2).find(|pair| pair[0] == name).map_or("", |pair| pair[1])
    }

    fn source(&self) -> v1::PositionSource {
        if self.option("--from") == "restored" {
            v1::PositionSource::Restored
        } else {
            v1::PositionSource::ByHand
        }
    }
}
