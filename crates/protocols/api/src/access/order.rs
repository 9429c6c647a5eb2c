//! Rights to accounts, for `tenure.v1.OrderService`. An order of a foreign account looks like one that does
//! not exist.

use access::Caller;
use domain::access::Subject;
use domain::orders::OrderId;
use domain::orders::id::ClientOrderId;
use domain::orders::reason::{Field, Reason as OrderReason};
use domain::{AccountId, LeaseName, Serial};
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use tonic::{Request, Response, Status};
use wire::v1::get_order_request::Which;
use wire::v1::{self, order_service_server::OrderService};

use super::guard::{Guarded, guarded};
use crate::refusal::{Reason, from_reasons, reason_of};

guarded! {
    OrderService {
        submit(SubmitRequest) -> SubmitResponse = |guard, request| guard.new_orders(request.order.iter());
        authorize(AuthorizeRequest) -> AuthorizeResponse = |guard, request| guard.new_orders(request.order.iter());
        submit_batch(SubmitBatchRequest) -> SubmitBatchResponse = |guard, request| guard.new_orders(request.orders.iter());
        // The target leg of an OCO list has the account and the lease of its stop leg.
        submit_oco(OcoRequest) -> OcoResponse = |guard, request| guard.new_orders(request.stop.iter());
        authorize_oco(OcoRequest) -> OcoResponse = |guard, request| guard.new_orders(request.stop.iter());
        check(CheckOrderRequest) -> CheckOrderResponse = |guard, request| guard.new_orders(request.order.iter());
        // The state refuses an order of another account as unknown.
        adopt(AdoptRequest, signs reason) -> AdoptResponse = |guard, request| guard.account(&request.account);
    }

    type WatchStream = BoxStream<'static, Result<v1::WatchOrdersResponse, Status>>;

    async fn cancel(&self, request: Request<v1::CancelRequest>) -> Result<Response<v1::CancelResponse>, Status> {
        self.lease(&request.get_ref().lease)?;
        let which = request.get_ref().which.clone().map(|which| match which {
            v1::cancel_request::Which::OrderId(id) => Which::OrderId(id),
            v1::cancel_request::Which::ClientOrderId(id) => Which::ClientOrderId(id),
        });
        self.order(which).await?;
        self.service.cancel(request).await
    }

    async fn replace(
        &self,
        request: Request<v1::ReplaceRequest>,
    ) -> Result<Response<v1::ReplaceResponse>, Status> {
        self.new_orders(request.get_ref().order.iter())?;
        let which = request.get_ref().which.clone().map(|which| match which {
            v1::replace_request::Which::OrderId(id) => Which::OrderId(id),
            v1::replace_request::Which::ClientOrderId(id) => Which::ClientOrderId(id),
        });
        self.order(which).await?;
        self.service.replace(request).await
    }

    async fn amend(&self, request: Request<v1::AmendRequest>) -> Result<Response<v1::AmendResponse>, Status> {
        self.lease(&request.get_ref().lease)?;
        let which = request.get_ref().which.clone().map(|which| match which {
            v1::amend_request::Which::OrderId(id) => Which::OrderId(id),
            v1::amend_request::Which::ClientOrderId(id) => Which::ClientOrderId(id),
        });
        self.order(which).await?;
        self.service.amend(request).await
    }

    async fn report(&self, request: Request<v1::ReportRequest>) -> Result<Response<v1::ReportResponse>, Status> {
        for report in &request.get_ref().reports {
            self.reported_order(report.which.clone().map(|which| match which {
                v1::order_report::Which::OrderId(id) => Which::OrderId(id),
                v1::order_report::Which::ClientOrderId(id) => Which::ClientOrderId(id),
            }))
            .await?;
        }
        self.service.report(request).await
    }

    async fn resolve(
        &self,
        request: Request<v1::ResolveRequest>,
    ) -> Result<Response<v1::ResolveResponse>, Status> {
        self.order(Some(Which::OrderId(request.get_ref().order_id))).await?;
        let request = self.sign(request, |message| &mut message.reason);
        self.service.resolve(request).await
    }

    async fn force_cancel(
        &self,
        request: Request<v1::ForceCancelRequest>,
    ) -> Result<Response<v1::CancelResponse>, Status> {
        self.order(Some(Which::OrderId(request.get_ref().order_id))).await?;
        let request = self.sign(request, |message| &mut message.reason);
        self.service.force_cancel(request).await
    }

    async fn acknowledge(
        &self,
        request: Request<v1::AcknowledgeOrderRequest>,
    ) -> Result<Response<v1::AcknowledgeOrderResponse>, Status> {
        self.order(Some(Which::OrderId(request.get_ref().order_id))).await?;
        let request = self.sign(request, |message| &mut message.reason);
        self.service.acknowledge(request).await
    }

    async fn get(
        &self,
        request: Request<v1::GetOrderRequest>,
    ) -> Result<Response<v1::GetOrderResponse>, Status> {
        let found = self.service.get(request).await?;
        let account = found.get_ref().order.as_ref().map_or("", |order| order.account.as_str());
        self.account(account).map_err(hide)?;
        Ok(found)
    }

    async fn list(
        &self,
        request: Request<v1::ListOrdersRequest>,
    ) -> Result<Response<v1::ListOrdersResponse>, Status> {
        self.account(&request.get_ref().account)?;
        let mut page = self.service.list(request).await?;
        let read_scope = self.gate.read_scope(&Caller::current());
        if !read_scope.has_all_accounts() {
            page.get_mut().orders.retain(|order| is_visible(&read_scope, order));
        }
        Ok(page)
    }

    async fn watch(
        &self,
        request: Request<v1::WatchOrdersRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let account = request.get_ref().account.clone();
        self.account(&account)?;
        let changes = self.service.watch(request).await?.into_inner();

        // The scope is read for each message, because it can change during the watch. Errors and messages
        // without an order always pass.
        let gate = self.gate.clone();
        let caller = Caller::current();
        let visible = changes.filter(move |change| {
            let order = change.as_ref().ok().and_then(|change| change.order.as_ref());
            std::future::ready(order.is_none_or(|order| is_visible(&gate.read_scope(&caller), order)))
        });

        // A watch of one account ends when the caller loses it. A watch of all accounts only shows fewer.
        let account: Option<AccountId> = account.parse().ok();
        let is_allowed = move |gate: &access::Gate, caller: &Caller| {
            account.as_ref().is_none_or(|account| gate.read_scope(caller).has_account(account))
        };
        Ok(Response::new(self.while_allowed(visible, is_allowed)))
    }
}

fn is_visible(read_scope: &access::ReadScope, order: &v1::Order) -> bool {
    order.account.parse().is_ok_and(|account| read_scope.has_account(&account))
}

/// Makes the order of a foreign account look like one that does not exist.
fn hide(refused: Status) -> Status {
    match reason_of(&refused) {
        // This equals the service's own refusal: no order is recorded, and the request is no repetition.
        Some(Reason::AccessDenied) => from_reasons(&[OrderReason::Unknown(Field::Order)], None, false),
        _ => refused,
    }
}

/// The names to which a caller needs a right for an order.
struct Owner {
    account: AccountId,
    /// `None` for an order that no bot has asked for.
    lease: Option<LeaseName>,
}

impl<S: OrderService> Guarded<S> {
    /// Checks the rights to the accounts and leases of new orders.
    fn new_orders<'a>(&self, orders: impl Iterator<Item = &'a v1::NewOrder>) -> Result<(), Status> {
        for order in orders {
            self.account(&order.account)?;
            self.lease(&order.lease)?;
        }
        Ok(())
    }

    /// Checks the right to the account of an order. The service itself refuses an order that does not exist.
    async fn order(&self, which: Option<Which>) -> Result<(), Status> {
        // A caller with all accounts needs no search for the order.
        let Some(which) = which.filter(|_| self.gate.has_limited_accounts(&Caller::current())) else {
            return Ok(());
        };
        match self.owner_of(which).await? {
            Some(owner) => self.check(Subject::Account(&owner.account)).map_err(hide),
            None => Ok(()),
        }
    }

    /// Checks the rights to the account and the lease of an order. It needs no fencing token, so that a bot
    /// that has lost its lease can still report.
    async fn reported_order(&self, which: Option<Which>) -> Result<(), Status> {
        let caller = Caller::current();
        let is_limited = self.gate.has_limited_accounts(&caller) || self.gate.has_limited_leases(&caller);
        let Some(which) = which.filter(|_| is_limited) else { return Ok(()) };
        let Some(Owner { account, lease }) = self.owner_of(which).await? else { return Ok(()) };

        self.check(Subject::Account(&account)).map_err(hide)?;
        lease.map_or(Ok(()), |lease| self.lease(lease.as_str()))
    }

    /// Returns the owner of an order, from the state of this node if it has the order.
    async fn owner_of(&self, which: Which) -> Result<Option<Owner>, Status> {
        let local = {
            let state = self.replica.local();
            let order = match &which {
                Which::OrderId(id) => state.orders().get(OrderId(Serial(*id))),
                Which::ClientOrderId(id) => {
                    ClientOrderId::parse(id).and_then(|id| state.desk().by_client_order_id(id))
                }
                Which::Key(_) => None,
            };
            order.map(|order| Owner {
                account: order.account().clone(),
                lease: order.intent().map(|intent| intent.lease.clone()),
            })
        };
        if local.is_some() {
            return Ok(local);
        }

        // This node may lag, or the order may be in the history. The service refuses an unknown or malformed
        // id itself.
        match self.service.get(Request::new(v1::GetOrderRequest { which: Some(which) })).await {
            Ok(found) => Ok(found.into_inner().order.and_then(|order| {
                Some(Owner { account: order.account.parse().ok()?, lease: LeaseName::new(&order.lease) })
            })),
            Err(refused) if reason_of(&refused) == Some(Reason::UnknownOrder) => Ok(None),
            Err(refused) if reason_of(&refused) == Some(Reason::Invalid) => Ok(None),
            Err(refused) => Err(refused),
        }
    }
}
