//! gRPC server: registers all services, the health protocol and reflection, and serves them on a given listener.
//!
//! The crate `node` starts it with the node, and stops it on SIGTERM. An error on a connection ends only that connection.
//! The health protocol reports when this node cannot serve clients.

use std::io;
use std::sync::Arc;

use access::Gate;
use consensus::environment::Accepted;
use consensus::{Replica, StatusSource};
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt};
use observe::Requests;
use tokio::time::timeout;
use tonic::server::NamedService;
use tonic::transport::Server;
use wire::v1::access_service_server::AccessServiceServer;
use wire::v1::account_service_server::AccountServiceServer;
use wire::v1::backup_service_server::BackupServiceServer;
use wire::v1::cluster_service_server::ClusterServiceServer;
use wire::v1::config_service_server::ConfigServiceServer;
use wire::v1::lease_service_server::LeaseServiceServer;
use wire::v1::order_service_server::OrderServiceServer;
use wire::v1::venue_service_server::VenueServiceServer;

use crate::access::AccessControl;
use crate::access::login::LoginLayer;
use crate::account::Accounts;
use crate::backup::Backups;
use crate::bounds::BoundsLayer;
use crate::cluster::{Cluster, LocalNode, WallClock};
use crate::config::Config;
use crate::connection::Connection;
use crate::lease::Leases;
use crate::limits::{
    HEALTH_INTERVAL, KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT, REQUEST_BYTES_MAX, RESET_STREAMS_MAX,
    STREAMS_PER_CONNECTION_MAX,
};
use crate::observed::ObserveLayer;
use crate::order::Orders;
use crate::services::Services;
use crate::venue::Venues;

/// Pseudo-service of the standard health protocol. It is serving while this node believes that it leads.
pub const LEADER_SERVICE: &str = "leader";

/// Serves clients and operators until `stop` resolves. Answers all pending calls before it returns. Enforces no rights.
pub async fn serve(
    replica: Replica,
    wall_ms: WallClock,
    local: Arc<dyn LocalNode>,
    incoming: impl Stream<Item = io::Result<Accepted>> + Send,
    stop: impl Future<Output = ()> + Send,
) -> Result<(), tonic::transport::Error> {
    serve_guarded(Gate::default(), Arc::default(), replica, wall_ms, local, incoming, stop).await
}

/// Does the same, and lets requests pass only through the gate of the node. Counts them in `requests`.
pub async fn serve_guarded(
    gate: Gate,
    requests: Arc<Requests>,
    replica: Replica,
    wall_ms: WallClock,
    local: Arc<dyn LocalNode>,
    incoming: impl Stream<Item = io::Result<Accepted>> + Send,
    stop: impl Future<Output = ()> + Send,
) -> Result<(), tonic::transport::Error> {
    serve_boxed(gate, requests, replica, wall_ms, local, Box::pin(incoming), Box::pin(stop)).await
}

/// Boxes the arguments, so that the services are compiled once, in this crate, and not in every program that serves them.
fn serve_boxed<'a>(
    gate: Gate,
    requests: Arc<Requests>,
    replica: Replica,
    wall_ms: WallClock,
    local: Arc<dyn LocalNode>,
    incoming: BoxStream<'a, io::Result<Accepted>>,
    stop: BoxFuture<'a, ()>,
) -> BoxFuture<'a, Result<(), tonic::transport::Error>> {
    Box::pin(serve_all(gate, requests, replica, wall_ms, local, incoming, stop))
}

async fn serve_all(
    gate: Gate,
    requests: Arc<Requests>,
    replica: Replica,
    wall_ms: WallClock,
    local: Arc<dyn LocalNode>,
    incoming: BoxStream<'_, io::Result<Accepted>>,
    stop: BoxFuture<'_, ()>,
) -> Result<(), tonic::transport::Error> {
    let (health, health_service) = tonic_health::server::health_reporter();
    let follow = tokio::spawn(update_health(replica.clone(), health));
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(wire::FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let reflection_v1 = reflection().build_v1().expect("the descriptors are our own");
    // Python's client and older clients use this version.
    let reflection_v1alpha = reflection().build_v1alpha().expect("the descriptors are our own");
    let status: Arc<dyn StatusSource> =
        Arc::new(Cluster::new(replica.clone(), wall_ms.clone(), local.clone()));
    replica.answer_status(&status);
    let Services { leases, orders, config, accounts, access, cluster, backups, venues } =
        Services::new(&gate, &replica, &wall_ms, local);
    let bounds = BoundsLayer::new(&[
        wire::FILE_DESCRIPTOR_SET,
        tonic_health::pb::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
    ]);
    let served = Server::builder()
        .max_concurrent_streams(Some(STREAMS_PER_CONNECTION_MAX))
        .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
        .http2_max_pending_accept_reset_streams(Some(RESET_STREAMS_MAX))
        .layer(ObserveLayer(requests))
        .layer(bounds)
        .layer(LoginLayer(gate))
        .add_service(health_service)
        .add_service(reflection_v1)
        .add_service(reflection_v1alpha)
        .add_service(LeaseServiceServer::new(leases).max_decoding_message_size(REQUEST_BYTES_MAX))
        .add_service(OrderServiceServer::new(orders).max_decoding_message_size(REQUEST_BYTES_MAX))
        .add_service(ConfigServiceServer::new(config).max_decoding_message_size(REQUEST_BYTES_MAX))
        .add_service(AccountServiceServer::new(accounts).max_decoding_message_size(REQUEST_BYTES_MAX))
        .add_service(AccessServiceServer::new(access).max_decoding_message_size(REQUEST_BYTES_MAX))
        .add_service(ClusterServiceServer::new(cluster).max_decoding_message_size(REQUEST_BYTES_MAX))
        .add_service(BackupServiceServer::new(backups).max_decoding_message_size(REQUEST_BYTES_MAX))
        .add_service(VenueServiceServer::new(venues).max_decoding_message_size(REQUEST_BYTES_MAX))
        .serve_with_incoming_shutdown(incoming.map(|socket| socket.map(Connection::new)), stop)
        .await;
    follow.abort();
    served
}

/// Updates the health of [`LEADER_SERVICE`], of every service, and of the whole node (the empty name). Services are healthy while
/// this node can answer clients.
async fn update_health(replica: Replica, health: tonic_health::server::HealthReporter) {
    use tonic_health::ServingStatus;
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
    let mut told = None;
    loop {
        let status = replica.status();
        let is_serving = status.connected && !status.draining && !status.out_of_service;
        let seen = (status.leader == Some(status.node) && status.connected, is_serving);
        if told != Some(seen) {
            told = Some(seen);
            health.set_service_status(LEADER_SERVICE, serving(seen.0)).await;
            for service in services {
                health.set_service_status(service, serving(seen.1)).await;
            }
        }
        // No event arrives when other nodes stop answering, so check at intervals as well.
        let _ = timeout(HEALTH_INTERVAL, role_watch.changed()).await;
    }
}
