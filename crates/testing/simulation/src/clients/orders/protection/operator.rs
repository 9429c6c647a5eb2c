//! Operator of a run: makes one intervention or several, lets them stand for a while, and takes them back.
//!
//! Each command enters the record before it is sent.

use std::ops::Range;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use wire::switch::{Scope, scope_of};
use wire::v1;
use wire::v1::TradingMode;
use wire::v1::config_service_client::ConfigServiceClient;
use wire::v1::order_service_client::OrderServiceClient;

use super::configuration::{configuration, tighten_limits};
use super::endpoints::Endpoints;
use super::{ProtectionLoad, now_ms, pause, reads};
use crate::clients::orders::convert::number;
use crate::clients::orders::desk::Call;
use crate::clients::orders::desk::commands::{self, KillSwitch, reason};
use crate::gateway::{IDENTITY, VENUE};
use crate::judge::protection::record::{Act, Answer, Command, Completion, Control, NEVER};

/// Time without an intervention, between two that are combined, and for which the last one stands.
const PAUSE_MS: Range<u64> = 5_000..12_000;
const COMBINED_MS: Range<u64> = 0..5_000;
const STANDING_MS: Range<u64> = 1_000..18_000;

/// Time for which the operator follows a mass cancel or a flatten.
const FOLLOWED_MS: Range<u64> = 5_000..40_000;

/// Pause between two queries for progress, and between two attempts.
pub(super) const POLL_PAUSE_MS: Range<u64> = 300..1_500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Intervention {
    KillSwitch,
    MassCancel,
    AllStops,
    Flatten,
    ReduceOnly,
    CancelOnly,
    Halt,
    Trip,
    TightenLimits,
    RemoveStrategy,
    ForceCancel,
    Restore,
    TakeBack,
}

impl Intervention {
    pub(super) const ALL: [Self; 13] = [
        Self::KillSwitch,
        Self::MassCancel,
        Self::AllStops,
        Self::Flatten,
        Self::ReduceOnly,
        Self::CancelOnly,
        Self::Halt,
        Self::Trip,
        Self::TightenLimits,
        Self::RemoveStrategy,
        Self::ForceCancel,
        Self::Restore,
        Self::TakeBack,
    ];
}

pub(super) struct Operator<'a> {
    pub(super) load: &'a ProtectionLoad,
    pub(super) nodes: Endpoints<'a>,
    /// The controls to take back, with their scopes.
    standing: Vec<(Control, String)>,
    pub(super) has_edited_desk: bool,
}

impl<'a> Operator<'a> {
    pub(super) fn new(load: &'a ProtectionLoad, random: StdRng) -> Self {
        Self { load, nodes: Endpoints::new(load, random), standing: Vec::new(), has_edited_desk: false }
    }

    /// Applies the desk, and waits until the account takes orders.
    pub(super) async fn configure(&mut self) {
        self.apply(configuration(self.load)).await.expect("the desk is valid, and there is no fault yet");
        self.reconcile().await;
    }

    pub(super) async fn work(&mut self) {
        loop {
            pause(&mut self.nodes.random, PAUSE_MS).await;
            self.intervene_at_random().await;
            while self.nodes.random.random_ratio(2, 5) {
                pause(&mut self.nodes.random, COMBINED_MS).await;
                self.intervene_at_random().await;
            }

            pause(&mut self.nodes.random, STANDING_MS).await;
            self.intervene(Intervention::TakeBack).await;
        }
    }

    async fn intervene_at_random(&mut self) {
        let weight = |intervention: &Intervention| match intervention {
            Intervention::Restore if !self.load.can_restore() => 0,
            // An older feature level cannot cancel the stops on futures.
            Intervention::AllStops if !self.load.is_spot() && !self.load.plan.has_safe_defaults() => 0,
            Intervention::Flatten | Intervention::Restore => 4,
            Intervention::MassCancel => 2,
            _ => 1,
        };
        let chosen =
            *Intervention::ALL.choose_weighted(&mut self.nodes.random, weight).expect("some have a weight");
        self.intervene(chosen).await;
    }

    async fn intervene(&mut self, intervention: Intervention) {
        tracing::info!("{} {intervention:?}", now_ms());
        self.load.interventions.lock().push((intervention, now_ms()));
        let scope = self.any_scope(intervention);

        match intervention {
            Intervention::KillSwitch => _ = self.switch(Act::Restrict(Control::KillSwitch), &scope).await,
            Intervention::MassCancel => self.cancel_all(Act::MassCancel { keeps_stops: true }, &scope).await,
            Intervention::AllStops => self.cancel_all(Act::MassCancel { keeps_stops: false }, &scope).await,
            Intervention::Flatten => self.cancel_all(Act::Flatten, &scope).await,
            Intervention::ReduceOnly if self.load.plan.uses_stop => _ = self.stop_entries(&scope).await,
            Intervention::ReduceOnly => _ = self.set_mode(TradingMode::ReduceOnly, &scope).await,
            Intervention::CancelOnly => _ = self.set_mode(TradingMode::CancelOnly, &scope).await,
            Intervention::Halt => _ = self.set_mode(TradingMode::Halted, &scope).await,
            Intervention::Trip => _ = self.set_breaker(true).await,
            Intervention::TightenLimits | Intervention::RemoveStrategy => self.edit_desk(intervention).await,
            Intervention::ForceCancel => _ = self.force_cancel().await,
            Intervention::Restore => self.restore().await,
            Intervention::TakeBack => self.take_back().await,
        }
    }

    fn any_scope(&mut self, intervention: Intervention) -> String {
        let bot = self.load.plan.bots.choose(&mut self.nodes.random).expect("there are bots");
        match self.nodes.random.random_range(0..7) {
            0 => format!("venue:{VENUE}"),
            1 => format!("account:{}", IDENTITY.account),
            2 => format!("strategy:{}", bot.strategy),
            3 => format!("symbol:{}", bot.symbol),
            // A trader has no position.
            4 if intervention != Intervention::Flatten => format!("trader:{}", bot.strategy),
            _ => "all".into(),
        }
    }

    /// Restores the desk file, releases every control, and follows the hints of `tenure status`.
    async fn take_back(&mut self) {
        while self.has_edited_desk && self.apply(configuration(self.load)).await == Err(Answer::Unknown) {
            pause(&mut self.nodes.random, POLL_PAUSE_MS).await;
        }
        self.has_edited_desk = false;

        self.release_all().await;
        self.follow_problems().await;

        // Some hints engage a switch.
        self.release_all().await;
    }

    async fn release_all(&mut self) {
        while let Some((control, scope)) = self.standing.pop() {
            while self.release(control, &scope).await == Err(Answer::Unknown) {
                pause(&mut self.nodes.random, POLL_PAUSE_MS).await;
            }
        }
    }

    pub(super) async fn release(&mut self, control: Control, scope: &str) -> Result<(), Answer> {
        match control {
            Control::KillSwitch => self.switch(Act::Release(control), scope).await.map(drop),
            Control::Mode => self.set_mode(TradingMode::Normal, scope).await,
            Control::Breaker => self.set_breaker(false).await,
        }
    }

    /// Begins a mass cancel or a flatten, and follows its progress as the command line does. Records the
    /// completion for the judge, unless the command fails or the operator stops following first.
    pub(super) async fn cancel_all(&mut self, act: Act, scope: &str) {
        let Ok(mut progress) = self.switch(act.clone(), scope).await else { return };
        let deadline_ms = now_ms() + self.nodes.random.random_range(FOLLOWED_MS);

        // Following ends once the switch no longer shows this operation.
        while let Some(shown) =
            progress.as_ref().filter(|shown| act != Act::Flatten || shown.flatten.is_some())
        {
            if let Some(completion) = completion(shown) {
                tracing::info!("{} {shown:?}", now_ms());
                return self.amend_last(|command| command.completion = Some(completion));
            }
            if now_ms() >= deadline_ms {
                return;
            }

            pause(&mut self.nodes.random, POLL_PAUSE_MS).await;
            let Ok(switches) = self.nodes.switches().await else { continue };
            let switch = switches.kill_switches.into_iter().find(|switch| scope_of(switch) == scope);
            progress = switch.and_then(|switch| switch.mass_cancel);
        }
    }

    async fn switch(&mut self, act: Act, scope: &str) -> Result<Option<v1::MassCancel>, Answer> {
        // Under the old defaults the log got this command for a plain `--cancel`.
        let takes_stops_unasked = self.load.plan.has_old_defaults() && self.load.is_spot();
        let action = match act {
            Act::MassCancel { keeps_stops: true } if !takes_stops_unasked => KillSwitch::Cancel,
            Act::MassCancel { .. } => KillSwitch::CancelAllStops,
            Act::Flatten => KillSwitch::Flatten,
            Act::Release(_) => KillSwitch::Release,
            _ => KillSwitch::Engage,
        };
        let ask = commands::set_kill_switch(subject(scope), action, self.nodes.request_id());
        Ok(self.command(act, scope, ask).await?.mass_cancel)
    }

    async fn set_mode(&mut self, mode: TradingMode, scope: &str) -> Result<(), Answer> {
        let act = match mode {
            TradingMode::Normal => Act::Release(Control::Mode),
            TradingMode::Halted => Act::Halt,
            _ => Act::Restrict(Control::Mode),
        };
        let ask = commands::set_mode(subject(scope), mode, self.nodes.request_id());
        self.command(act, scope, ask).await.map(drop)
    }

    async fn stop_entries(&mut self, scope: &str) -> Result<(), Answer> {
        let (subject, request_id) = (Some(subject(scope)), self.nodes.request_id().into());
        let request = v1::StopRequest { subject, reason: reason(), request_id, ..Default::default() };

        let ask = async |node| ConfigServiceClient::new(node).stop(request.clone()).await;
        self.command(Act::StopEntries, scope, ask).await.map(drop)
    }

    async fn set_breaker(&mut self, forced_open: bool) -> Result<(), Answer> {
        let act = if forced_open { Act::Restrict } else { Act::Release };
        let ask = commands::set_breaker(forced_open, self.nodes.request_id());
        self.command(act(Control::Breaker), &format!("venue:{VENUE}"), ask).await.map(drop)
    }

    async fn force_cancel(&mut self) -> Option<()> {
        let order = reads::open_orders(&mut self.nodes, self.load.plan.bots[0].symbol).await?.pop()?;
        let request_id = self.nodes.request_id().into();
        let request = v1::ForceCancelRequest { order_id: order.order_id, reason: reason(), request_id };

        let ask = async |node| OrderServiceClient::new(node).force_cancel(request.clone()).await;
        self.command(Act::ForceCancel(reads::id_in_ledger(&order)), "all", ask).await.ok().map(drop)
    }

    async fn edit_desk(&mut self, edit: Intervention) {
        let mut edited = configuration(self.load);
        if edit == Intervention::RemoveStrategy {
            edited.strategies.retain(|strategy| strategy.id != self.load.plan.bots[0].strategy);
        } else {
            tighten_limits(&mut edited);
        }

        self.has_edited_desk = true;
        let _ = self.apply(edited).await;
    }

    pub(super) async fn apply(&mut self, configuration: v1::Configuration) -> Result<(), Answer> {
        let is_in_desk = |name: &str| configuration.strategies.iter().any(|strategy| strategy.id == name);
        let removed = self.load.plan.bots.iter().find(|bot| !is_in_desk(bot.strategy));
        let scope = removed.map_or("all".into(), |bot| format!("strategy:{}", bot.strategy));

        let ask = commands::apply(configuration, self.nodes.request_id());
        self.command(Act::ChangeDesk, &scope, ask).await.map(drop)
    }

    /// Sends a command, and records it. A command that restricts trading is hedged over all nodes. Any other
    /// goes only to a node that has just answered, because its late copy could undo a later restriction.
    pub(super) async fn command<T>(&mut self, act: Act, scope: &str, ask: impl Call<T>) -> Result<T, Answer> {
        let control = act.control();
        self.standing.extend(control.map(|control| (control, scope.to_owned())));
        let command =
            Command { act, scope: scope.into(), sent_ms: now_ms(), confirmed_ms: NEVER, completion: None };
        self.load.record.lock().commands.push(command.clone());

        // Each command is a new process, which begins at the first endpoint.
        self.nodes.first = 0;
        let answer =
            if control.is_some() { self.nodes.hedged(ask).await } else { self.nodes.probed(ask).await };
        tracing::info!("{} {:?} of {scope}: {:?}", now_ms(), command.act, answer.as_ref().map(drop));

        match &answer {
            Ok(_) => self.amend_last(|command| command.confirmed_ms = now_ms()),
            Err(Answer::Refused(..)) => {
                let mut record = self.load.record.lock();
                record.commands.pop();
                record.refused_commands.push(command);
            }
            Err(_) => {}
        }
        answer
    }

    fn amend_last(&self, amend: impl FnOnce(&mut Command)) {
        amend(self.load.record.lock().commands.last_mut().expect("a command was sent"));
    }
}

fn subject(scope: &str) -> v1::Subject {
    scope.parse::<Scope>().expect("the scope is valid").0
}

/// Returns the report of a mass cancel or a flatten, once it has finished.
fn completion(progress: &v1::MassCancel) -> Option<Completion> {
    let flatten = progress.flatten.clone().unwrap_or_default();
    if progress.stage != "canceled" || !flatten.pending_accounts.is_empty() {
        return None;
    }

    let mut completion = Completion { at_ms: now_ms(), ..Completion::default() };
    for rest in flatten.rests {
        *completion.rests.entry(rest.symbol).or_default() += number(&rest.quantity).abs();
    }
    Some(completion)
}
