//! The calls of the service. Each parses its request, and most leave the rest to a module of their own.

use domain::orders::command::{OrderAction, OrderAnswer};
use domain::orders::intent::Intent;
use domain::orders::order::Sender;
use domain::orders::reason::{Field, Reason as OrderReason};
use domain::{Action, Answer, Outcome};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};
use wire::Method;
use wire::v1::{self, order_service_server::OrderService};

use super::{Orders, action, answers, check_count, request, result};
use crate::call::{header, propose, reused_request_id};
use crate::faults::RequestErrors;
use crate::order::page::Listing;
use crate::order::refused::unknown_order;
use crate::order::report::parse_form_of_reports;
use crate::order::request::OrderRef;
use crate::order::view::{Grant, View, granted};
use crate::refusal::Reason;
use crate::write_id::WriteId;

/// The reply to a submitted order.
struct Submitted {
    header: v1::ReplyHeader,
    result: v1::OrderResult,
}

impl Orders {
    /// Records one new order. `sender` is the process that will send it to the venue: the cluster or the bot.
    async fn submit_as(
        &self,
        sender: Sender,
        order: Option<&v1::NewOrder>,
        write_id: &WriteId,
    ) -> Result<Submitted, Status> {
        let mut faults = RequestErrors::default();
        let submit = request::submit(order, sender, &mut faults);
        faults.into_result(Reason::InvalidOrder)?;
        let submit = submit.expect("the request has no errors");

        let intent = submit.intent.clone();
        let outcome = propose(&self.replica, write_id, action(OrderAction::Submit(submit))).await?;

        // Under a used `request_id` the log can repeat the answer to another kind of request.
        let Answer::Order(answer) = &outcome.answer else { return Err(reused_request_id()) };
        self.accepted(&outcome, answer, &intent).await?;

        let result = match self.granted(&outcome, answer, sender, &intent) {
            Some(order) => v1::OrderResult { order: Some(order), ..v1::OrderResult::default() },
            None => {
                let key = intent.strategy_key();
                self.read_after_write(&outcome, |view| result(view, answer, Some(&key))).await?
            }
        };
        Ok(Submitted { header: header(&self.replica, &outcome), result })
    }

    /// Builds the reply to an authorised order from the outcome alone, so that the sender need not wait until
    /// this node has applied it. Returns `None` if the order was not authorised, is by amount of the quote
    /// asset, has a repeated outcome, or has an account that this node does not know yet.
    fn granted(
        &self,
        outcome: &Outcome,
        answer: &OrderAnswer,
        sender: Sender,
        intent: &Intent,
    ) -> Option<v1::Order> {
        let OrderAnswer::Authorized { order, signing } = answer else { return None };
        let grant = Grant { order: *order, made: outcome.made, sender, signing: *signing };
        let state = self.replica.local();
        let knows_account = state.trading().configuration.account(&intent.account).is_some();

        // The order of a repeated outcome may have changed since. Only the state has the quantity of an order
        // by amount.
        if !knows_account || outcome.repeated || intent.is_by_amount() {
            return None;
        }
        Some(granted(&state, grant, intent.clone()))
    }

    /// Converts reports of bots to the actions of one transaction. Returns with them the number of actions
    /// for each report, or `None` for an unknown order.
    async fn parse_reports(
        &self,
        reports: &[v1::OrderReport],
    ) -> Result<(Vec<Action>, Vec<Option<usize>>), Status> {
        let parsed = parse_form_of_reports(reports)?;

        // The remaining checks need the order that each report is about.
        let mut actions = Vec::new();
        let mut counts = Vec::new();
        let mut faults = RequestErrors::default();
        for (index, report) in parsed.into_iter().enumerate() {
            faults.set_prefix(format_args!("reports[{index}]"));
            let Some(found) = self.find(&report.name).await? else {
                counts.push(None);
                continue;
            };

            let facts = report.reports(&found.row, &mut faults);
            for fault in facts.iter().flat_map(|fact| fact.faults()) {
                faults.add(fault);
            }
            counts.push(Some(facts.len()));
            actions.extend(facts.into_iter().map(|fact| action(OrderAction::Report(fact))));
        }
        faults.into_result(Reason::Invalid)?;
        Ok((actions, counts))
    }
}

#[tonic::async_trait]
impl OrderService for Orders {
    type WatchStream = ReceiverStream<Result<v1::WatchOrdersResponse, Status>>;

    async fn submit(
        &self,
        request: Request<v1::SubmitRequest>,
    ) -> Result<Response<v1::SubmitResponse>, Status> {
        let write_id = WriteId::of(Method::OrderSubmit, &request);
        let v1::SubmitRequest { order, request_id: _ } = request.into_inner();
        let Submitted { header, result } = self.submit_as(Sender::Cluster, order.as_ref(), &write_id).await?;
        let v1::OrderResult { order, existing, denials } = result;
        Ok(Response::new(v1::SubmitResponse { header: Some(header), order, existing, waits_for: denials }))
    }

    async fn authorize(
        &self,
        request: Request<v1::AuthorizeRequest>,
    ) -> Result<Response<v1::AuthorizeResponse>, Status> {
        let write_id = WriteId::of(Method::OrderAuthorize, &request);
        let v1::AuthorizeRequest { order, request_id: _ } = request.into_inner();
        let Submitted { header, result } = self.submit_as(Sender::Bot, order.as_ref(), &write_id).await?;
        let v1::OrderResult { order, existing, denials } = result;
        let header = Some(header);
        Ok(Response::new(v1::AuthorizeResponse { header, order, existing, waits_for: denials }))
    }

    async fn submit_oco(
        &self,
        request: Request<v1::OcoRequest>,
    ) -> Result<Response<v1::OcoResponse>, Status> {
        let write_id = WriteId::of(Method::OrderSubmitOco, &request);
        self.submit_oco_as(Sender::Cluster, &write_id, request.into_inner()).await.map(Response::new)
    }

    async fn authorize_oco(
        &self,
        request: Request<v1::OcoRequest>,
    ) -> Result<Response<v1::OcoResponse>, Status> {
        let write_id = WriteId::of(Method::OrderAuthorizeOco, &request);
        self.submit_oco_as(Sender::Bot, &write_id, request.into_inner()).await.map(Response::new)
    }

    async fn check(
        &self,
        request: Request<v1::CheckOrderRequest>,
    ) -> Result<Response<v1::CheckOrderResponse>, Status> {
        self.check_order(request.into_inner()).await.map(Response::new)
    }

    async fn submit_batch(
        &self,
        request: Request<v1::SubmitBatchRequest>,
    ) -> Result<Response<v1::SubmitBatchResponse>, Status> {
        let write_id = WriteId::of(Method::OrderSubmitBatch, &request);
        let v1::SubmitBatchRequest { orders, request_id: _ } = request.into_inner();
        check_count("orders", orders.len())?;

        // One malformed order refuses the whole batch, before anything is proposed.
        let mut faults = RequestErrors::default();
        let mut submits = Vec::new();
        for (index, order) in orders.iter().enumerate() {
            faults.set_prefix(format_args!("orders[{index}]"));
            submits.extend(request::submit(Some(order), Sender::Cluster, &mut faults));
        }
        faults.into_result(Reason::InvalidOrder)?;

        let keys: Vec<_> = submits.iter().map(|submit| submit.intent.strategy_key()).collect();
        let actions = submits.into_iter().map(|submit| action(OrderAction::Submit(submit))).collect();
        let batch = Action::Transaction { guards: Vec::new(), actions };
        let outcome = propose(&self.replica, &write_id, batch).await?;

        // Each order has its own answer. The refusal of one is a result, not an error of the call.
        let answers = answers(&outcome, keys.len())?;
        let results = |view: View<'_>| {
            answers.iter().zip(&keys).map(|(answer, key)| result(view, answer, Some(key))).collect()
        };
        let results = self.read_after_write(&outcome, results).await?;
        let header = Some(header(&self.replica, &outcome));
        Ok(Response::new(v1::SubmitBatchResponse { header, results }))
    }

    async fn cancel(
        &self,
        request: Request<v1::CancelRequest>,
    ) -> Result<Response<v1::CancelResponse>, Status> {
        let write_id = WriteId::of(Method::OrderCancel, &request);
        self.cancel_order(&write_id, request.into_inner()).await.map(Response::new)
    }

    async fn force_cancel(
        &self,
        request: Request<v1::ForceCancelRequest>,
    ) -> Result<Response<v1::CancelResponse>, Status> {
        let write_id = WriteId::of(Method::OrderForceCancel, &request);
        self.cancel_by_force(&write_id, request.into_inner()).await.map(Response::new)
    }

    async fn acknowledge(
        &self,
        request: Request<v1::AcknowledgeOrderRequest>,
    ) -> Result<Response<v1::AcknowledgeOrderResponse>, Status> {
        let write_id = WriteId::of(Method::OrderAcknowledge, &request);
        self.acknowledge_order(&write_id, request.into_inner()).await.map(Response::new)
    }

    async fn adopt(&self, request: Request<v1::AdoptRequest>) -> Result<Response<v1::AdoptResponse>, Status> {
        let write_id = WriteId::of(Method::OrderAdopt, &request);
        self.adopt_orders(&write_id, request.into_inner()).await.map(Response::new)
    }

    async fn replace(
        &self,
        request: Request<v1::ReplaceRequest>,
    ) -> Result<Response<v1::ReplaceResponse>, Status> {
        let write_id = WriteId::of(Method::OrderReplace, &request);
        self.replace_order(&write_id, request.into_inner()).await.map(Response::new)
    }

    async fn amend(&self, request: Request<v1::AmendRequest>) -> Result<Response<v1::AmendResponse>, Status> {
        let write_id = WriteId::of(Method::OrderAmend, &request);
        self.amend_order(&write_id, request.into_inner()).await.map(Response::new)
    }

    async fn resolve(
        &self,
        request: Request<v1::ResolveRequest>,
    ) -> Result<Response<v1::ResolveResponse>, Status> {
        let write_id = WriteId::of(Method::OrderResolve, &request);
        self.resolve_order(&write_id, request.into_inner()).await.map(Response::new)
    }

    async fn get(
        &self,
        request: Request<v1::GetOrderRequest>,
    ) -> Result<Response<v1::GetOrderResponse>, Status> {
        let mut faults = RequestErrors::default();
        let name = match request.into_inner().which {
            Some(v1::get_order_request::Which::OrderId(id)) => Some(OrderRef::id(id)),
            Some(v1::get_order_request::Which::ClientOrderId(text)) => OrderRef::client(&text, &mut faults),
            Some(v1::get_order_request::Which::Key(v1::StrategyKey { strategy, key })) => {
                OrderRef::key(&strategy, &key, &mut faults)
            }
            None => OrderRef::missing(&mut faults),
        };
        faults.into_result(Reason::Invalid)?;
        let name = name.expect("the request has no errors");

        let (header, order) = self.get_any(&name).await?;
        let order = Some(order.ok_or_else(unknown_order)?);
        Ok(Response::new(v1::GetOrderResponse { header: Some(header), order }))
    }

    async fn list(
        &self,
        request: Request<v1::ListOrdersRequest>,
    ) -> Result<Response<v1::ListOrdersResponse>, Status> {
        let listing = Listing::try_from(request.get_ref())?;
        let (header, orders, next_before) = self.list_page(listing).await?;
        Ok(Response::new(v1::ListOrdersResponse { header: Some(header), orders, next_before }))
    }

    async fn watch(
        &self,
        request: Request<v1::WatchOrdersRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        Ok(Response::new(self.watch_from(request.get_ref()).await?))
    }

    async fn report(
        &self,
        request: Request<v1::ReportRequest>,
    ) -> Result<Response<v1::ReportResponse>, Status> {
        let write_id = WriteId::of(Method::OrderReport, &request);
        let v1::ReportRequest { reports, request_id: _ } = request.into_inner();
        check_count("reports", reports.len())?;

        // Each valid report has a fact, so there is no action only if all orders are unknown.
        let (actions, fact_counts) = self.parse_reports(&reports).await?;
        if actions.is_empty() {
            return Err(unknown_order());
        }

        let action_count = actions.len();
        let transaction = Action::Transaction { guards: Vec::new(), actions };
        let outcome = propose(&self.replica, &write_id, transaction).await?;
        let answers = answers(&outcome, action_count)?;

        // The log answers each fact, and the client gets one result for each report: a refusal if there is
        // any. A report on an unknown order was not proposed, so it has no answer.
        let unknown = OrderAnswer::Refused { reasons: vec![OrderReason::Unknown(Field::Order)] };
        let results = |view: View<'_>| {
            let mut answers = answers.iter();
            let mut results = Vec::new();
            for fact_count in fact_counts {
                let of_report = answers.by_ref().take(fact_count.unwrap_or(0));
                let answer = of_report.max_by_key(|answer| matches!(answer, OrderAnswer::Refused { .. }));
                results.push(result(view, answer.map_or(&unknown, |answer| *answer), None));
            }
            results
        };
        let results = self.read_after_write(&outcome, results).await?;
        let header = Some(header(&self.replica, &outcome));
        Ok(Response::new(v1::ReportResponse { header, results }))
    }
}
