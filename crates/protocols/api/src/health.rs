//! The standard health service: reports whether this node can serve clients, and whether it leads.
//!
//! A watch of it outlasts a drain, which can be undone. It ends when the node stops, because an open stream
//! would delay the stop.

use consensus::Replica;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::server::NamedService;
use tonic::{Request, Response, Status};
use tonic_health::ServingStatus;
use tonic_health::pb::health_check_response::ServingStatus::NotServing;
use tonic_health::pb::health_server::Health;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};
use tonic_health::server::{HealthReporter, HealthService};
use wire::v1::access_service_server::AccessServiceServer;
use wire::v1::account_service_server::AccountServiceServer;
use wire::v1::backup_service_server::BackupServiceServer;
use wire::v1::cluster_service_server::ClusterServiceServer;
use wire::v1::config_service_server::ConfigServiceServer;
use wire::v1::lease_service_server::LeaseServiceServer;
use wire::v1::order_service_server::OrderServiceServer;
use wire::v1::venue_service_server::VenueServiceServer;

use crate::access::AccessControl;
use crate::account::Accounts;
use crate::backup::Backups;
use crate::cluster::Cluster;
use crate::config::Config;
use crate::lease::Leases;
use crate::limits::HEALTH_INTERVAL;
use crate::order::Orders;
use crate::refusal::Reason;
use crate::server::LEADER_SERVICE;
use crate::venue::Venues;

pub(crate) struct NodeHealth {
    statuses: HealthService,
    is_stopping: watch::Receiver<bool>,
}

impl NodeHealth {
    pub(crate) fn new(reporter: HealthReporter, is_stopping: watch::Receiver<bool>) -> Self {
        Self { statuses: HealthService::from_health_reporter(reporter), is_stopping }
    }
}

#[tonic::async_trait]
impl Health for NodeHealth {
    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        self.statuses.check(request).await
    }

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let statuses = self.statuses.watch(request).await?.into_inner();

        let mut is_stopping = self.is_stopping.clone();
        let stop = async move { drop(is_stopping.wait_for(|is_stopping| *is_stopping).await) };

        // The stop can overtake the last change of the status, so the stream states it again.
        let end = [
            Ok(HealthCheckResponse { status: NotServing.into() }),
            Err(Reason::Draining.status("this node is stopping; watch at another node")),
        ];
        Ok(Response::new(statuses.take_until(stop).chain(stream::iter(end)).boxed()))
    }
}

/// Updates the health of [`LEADER_SERVICE`], of every service, and of the whole node (the empty name).
/// Services are healthy while this node can answer clients.
pub(crate) async fn update_health(replica: Replica, health: HealthReporter) {
    let serving = |yes| if yes { ServingStatus::Serving } else { ServingStatus::NotServing };
    let services = [
        "",
        <LeaseServiceServer<Leases> as NamedService>::NAME,
        <ConfigServiceServer<Config> as NamedService>::NAME,
        <OrderServiceServer<Orders> as NamedService>::NAME,
        <AccountServiceServer<Accounts> as NamedService>::NAME,
        <AccessServiceServer<AccessControl> as NamedService>::NAME,
        // This service also answers while it is reported as unhealthy, so that operators can find out why.
        <ClusterServiceServer<Cluster> as NamedService>::NAME,
        // The same holds for backups and checks of venues, which need no quorum.
        <BackupServiceServer<Backups> as NamedService>::NAME,
        <VenueServiceServer<Venues> as NamedService>::NAME,
    ];

    let mut role_watch = replica.watch_role();
    let mut last_reported = None;
    loop {
        let is_serving = replica.is_serving();
        let is_leading = replica.is_leading();

        if last_reported != Some((is_leading, is_serving)) {
            last_reported = Some((is_leading, is_serving));
            health.set_service_status(LEADER_SERVICE, serving(is_leading)).await;
            for service in services {
                health.set_service_status(service, serving(is_serving)).await;
            }
        }

        // No event arrives when other nodes stop answering, so check at intervals as well.
        let _ = timeout(HEALTH_INTERVAL, role_watch.changed()).await;
    }
}
