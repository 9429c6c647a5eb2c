//! The operator's procedures: moving a bot in as in `docs/going-live.md`, the restore of `docs/backups.md`,
//! and the commands that problems and reports give as `next`.

use std::sync::atomic::Ordering;

use rand::seq::IteratorRandom;
use wire::v1;
use wire::v1::account_service_client::AccountServiceClient;
use wire::v1::order_service_client::OrderServiceClient;

use super::configuration::configuration;
use super::operator::{Operator, POLL_PAUSE_MS};
use super::{now_ms, pause, reads};
use crate::clients::orders::desk::commands::{self, reason};
use crate::gateway::{IDENTITY, VENUE};
use crate::judge::protection::record::{Act, Control};

/// Lines of the reconciliation report that keep the operator from starting the bots.
const UNFINISHED: [&str; 3] = ["closed", "unresolved", "restored_position"];

impl Operator<'_> {
    /// Gives the bots that move in their positions and stops. No disturbance has begun yet.
    pub(super) async fn move_in(&mut self) {
        let load = self.load;
        for bot in load.plan.bots.iter().filter(|bot| bot.adopted_until_ms.is_some()) {
            // A stop for coins that its strategy lacks is adopted only by name.
            let open = reads::open_orders(&mut self.nodes, bot.symbol).await.expect("nothing is disturbed");
            let order_ids =
                open.iter().filter(|order| order.strategy.is_empty()).map(|order| order.order_id).collect();
            let selection = v1::AdoptRequest { order_ids, ..Default::default() };
            let plan = self.plan_adoption(bot.strategy, selection).await.expect("the dry run lists the stop");

            // On Spot the coins are holdings so far, and a warning has the command that assigns them.
            for warning in &plan.warnings {
                if let Some(quantity) = warning.split(' ').skip_while(|word| *word != "--by").nth(1) {
                    let holdings = v1::PositionSource::Unspecified;
                    self.assign(bot.symbol, v1::PositionSide::Unspecified, quantity, holdings).await;
                }
            }
            self.adopt(bot.strategy, &plan.orders).await.expect("the dry run has passed");
        }
    }

    /// Stops the bots, restores the last backup on new nodes, and brings the account into agreement with its
    /// exchange. The kill switch stays engaged.
    pub(super) async fn restore(&mut self) {
        self.load.are_bots_stopped.store(true, Ordering::Relaxed);
        self.load.record.lock().restored_ms = Some(now_ms());
        self.load.restore.ask().await;

        // The backup can be from a time with another desk file. If this fails, the flag makes the operator
        // apply the file again later.
        self.has_edited_desk = self.apply(configuration(self.load)).await.is_err();
        self.reconcile().await;
        if self.load.plan.adopts_after_restore {
            self.adopt_restored_orders().await;
        }
        self.load.are_bots_stopped.store(false, Ordering::Relaxed);
    }

    /// Tries once to give each strategy the orders in its symbol. After a failure they stay restored.
    async fn adopt_restored_orders(&mut self) {
        let symbols = self.load.record.lock().symbols.clone();
        for (strategy, symbol) in &symbols {
            let selection = v1::AdoptRequest { symbol: symbol.clone(), ..Default::default() };
            if let Some(plan) = self.plan_adoption(strategy, selection).await {
                self.adopt(strategy, &plan.orders).await;
            }
        }
    }

    /// Makes the dry run of an adoption. Returns `None` if it fails, or lists no order.
    async fn plan_adoption(
        &mut self,
        strategy: &str,
        selection: v1::AdoptRequest,
    ) -> Option<v1::AdoptResponse> {
        let request = v1::AdoptRequest {
            account: IDENTITY.account.into(),
            strategy: strategy.into(),
            dry_run: true,
            ..selection
        };
        let ask = async |node| OrderServiceClient::new(node).adopt(request.clone()).await;
        self.nodes.hedged(ask).await.ok().filter(|plan| !plan.orders.is_empty())
    }

    async fn adopt(&mut self, strategy: &str, orders: &[v1::Order]) -> Option<()> {
        let request = v1::AdoptRequest {
            account: IDENTITY.account.into(),
            strategy: strategy.into(),
            order_ids: orders.iter().map(|order| order.order_id).collect(),
            reason: reason(),
            request_id: self.nodes.request_id().into(),
            ..Default::default()
        };

        let act = Act::Adopt(orders.iter().map(reads::id_in_ledger).collect());
        let ask = async |node| OrderServiceClient::new(node).adopt(request.clone()).await;
        self.command(act, &format!("strategy:{strategy}"), ask).await.ok().map(drop)
    }

    /// Runs the hints of `tenure reconcile report`, and repeats that until no line keeps the bots from
    /// starting.
    pub(super) async fn reconcile(&mut self) {
        loop {
            pause(&mut self.nodes.random, POLL_PAUSE_MS).await;
            let ask = async |node| {
                AccountServiceClient::new(node).report(v1::ReconciliationRequest::default()).await
            };
            let Ok(report) = self.nodes.hedged(ask).await else { continue };

            let lines = Vec::from_iter(report.accounts.into_iter().flat_map(|account| account.discrepancies));
            for line in &lines {
                self.follow(&line.next).await;
            }
            if !lines.iter().any(|line| UNFINISHED.contains(&line.code.as_str())) {
                return;
            }
        }
    }

    /// Follows `tenure status`.
    pub(super) async fn follow_problems(&mut self) {
        let Some(diagnosis) = reads::diagnose(&mut self.nodes).await else { return };

        if diagnosis.problems.iter().any(|problem| problem.next.contains("tenure reconcile report")) {
            self.reconcile().await;
        }
        for problem in &diagnosis.problems {
            self.follow(&problem.next).await;
        }
        if diagnosis.breakers.iter().any(|breaker| breaker.state() == v1::BreakerState::ForcedOpen) {
            let _ = self.release(Control::Breaker, &format!("venue:{VENUE}")).await;
        }
    }

    /// Runs one of the commands in a hint, if it changes something and needs no lease. A failed one shows up
    /// again.
    async fn follow(&mut self, next: &str) -> Option<()> {
        // A hint is prose with commands in it. Each begins after the name of the program.
        let command = next.split("tenure ").skip(1).choose(&mut self.nodes.random)?;
        let words: Vec<&str> = command.split([' ', ';', ',', '`']).collect();
        let option = |name: &str| words.windows(2).find(|pair| pair[0] == name).map(|pair| pair[1]);
        let scope = option("--scope").unwrap_or("all");

        match words[..] {
            ["kill-switch", "release", ..] => self.release(Control::KillSwitch, scope).await.ok()?,
            ["mode", "set", "normal", ..] => self.release(Control::Mode, scope).await.ok()?,
            ["kill-switch", "engage", ..] if words.contains(&"--flatten") => {
                self.cancel_all(Act::Flatten, scope).await
            }
            ["kill-switch", "engage", ..] if words.contains(&"--cancel") => {
                self.cancel_all(Act::MassCancel { keeps_stops: !words.contains(&"--all-stops") }, scope)
                    .await;
            }
            ["reconcile", "accept", id, ..] => self.accept_finding(id.parse().ok()?).await,
            ["position", "adjust", ..] if option("--from") == Some("restored") => {
                let side = position_side(option("--position-side"));
                self.assign(option("--symbol")?, side, option("--by")?, v1::PositionSource::Restored).await;
            }
            ["position", "acknowledge", ..] => {
                let side = position_side(option("--position-side"));
                self.acknowledge(option("--symbol")?, side, option("--strategy")).await;
            }
            _ => {}
        }
        Some(())
    }

    async fn acknowledge(&mut self, symbol: &str, side: v1::PositionSide, strategy: Option<&str>) {
        let request = v1::AcknowledgeLostStopRequest {
            account: IDENTITY.account.into(),
            strategy: strategy.unwrap_or_default().into(),
            symbol: symbol.into(),
            position_side: side.into(),
            reason: reason(),
            request_id: self.nodes.request_id().into(),
        };

        let scope = strategy.map_or(format!("symbol:{symbol}"), |strategy| format!("strategy:{strategy}"));
        let ask = async |node| AccountServiceClient::new(node).acknowledge_lost_stop(request.clone()).await;
        let _ = self.command(Act::AcknowledgeLostStop, &scope, ask).await;
    }

    async fn accept_finding(&mut self, id: u64) {
        let accept = commands::accept_finding(id, self.nodes.request_id());
        let _ = self.nodes.probed(accept).await;
    }

    /// Assigns a quantity to the bot of its symbol.
    async fn assign(
        &mut self,
        symbol: &str,
        side: v1::PositionSide,
        quantity: &str,
        from: v1::PositionSource,
    ) {
        let bot =
            self.load.plan.bots.iter().find(|bot| bot.symbol == symbol).expect("only bots with stops trade");
        let request = v1::AdjustPositionRequest {
            account: IDENTITY.account.into(),
            strategy: bot.strategy.into(),
            symbol: symbol.into(),
            position_side: side.into(),
            by: quantity.into(),
            from: from.into(),
            price: None,
            key: None,
            reason: reason(),
            request_id: self.nodes.request_id().into(),
        };

        let answer = self
            .nodes
            .probed(async |node| AccountServiceClient::new(node).adjust_position(request.clone()).await)
            .await;
        tracing::info!("{} assigned {quantity} to {}: {:?}", now_ms(), bot.strategy, answer.map(drop));
    }
}

fn position_side(word: Option<&str>) -> v1::PositionSide {
    match word {
        Some("long") => v1::PositionSide::Long,
        Some("short") => v1::PositionSide::Short,
        _ => v1::PositionSide::Unspecified,
    }
}
