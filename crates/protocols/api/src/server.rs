//! gRPC server: registers all services, the health protocol and reflection, and serves them on a given
//! listener.
//!
//! The crate `node` starts it with the node, and stops it on SIGTERM. An error on a connection ends only that
//! connection.

use std::io;
use std::sync::Arc;

use access::Gate;
use client_memory::Budget;
use consensus::environment::Accepted;
use consensus::{Replica, StatusSource};
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt};
use observe::Requests;
use tokio::sync::watch;
use tonic::codec::CompressionEncoding;
use tonic::transport::Server;
use tonic_health::pb::health_server::HealthServer;
use tonic_health::server::HealthReporter;
use wire::v1::access_service_server::AccessServiceServer;
use wire::v1::account_service_server::AccountServiceServer;
use wire::v1::backup_service_server::BackupServiceServer;
use wire::v1::cluster_service_server::ClusterServiceServer;
use wire::v1::config_service_server::ConfigServiceServer;
use wire::v1::lease_service_server::LeaseServiceServer;
use wire::v1::order_service_server::OrderServiceServer;
use wire::v1::venue_service_server::VenueServiceServer;

use crate::access::login::LoginLayer;
use crate::bounds::BoundsLayer;
use crate::cluster::{Cluster, LocalNode, WallClock};
use crate::connection::Connection;
use crate::health::{NodeHealth, update_health};
use crate::limits::{
    KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT, REQUEST_BYTES_MAX, RESET_STREAMS_MAX, STREAMS_PER_CONNECTION_MAX,
};
use crate::observed::ObserveLayer;
use crate::services::Services;

/// Pseudo-service of the standard health protocol. It is serving while this node believes that it leads.
pub const LEADER_SERVICE: &str = "leader";

/// The parts of a node that each request passes.
#[derive(Default)]
pub struct Guards {
    /// Checks the permissions.
    pub gate: Gate,
    pub client_memory: Budget,
    /// Counts the requests.
    pub requests: Arc<Requests>,
}

/// Sets the options of a service. The generated servers share no trait for them.
///
/// The size limit also holds after decompression. Replies are never compressed: that would cost time on the
/// path of an order.
macro_rules! with_options {
    ($server:expr) => {
        $server.max_decoding_message_size(REQUEST_BYTES_MAX).accept_compressed(CompressionEncoding::Gzip)
    };
}

/// Serves clients and operators until `stop` resolves. Answers all pending calls before it returns. Enforces
/// no permissions.
pub async fn serve(
    replica: Replica,
    wall_ms: WallClock,
    local: Arc<dyn LocalNode>,
    incoming: impl Stream<Item = io::Result<Accepted>> + Send,
    stop: impl Future<Output = ()> + Send,
) -> Result<(), tonic::transport::Error> {
    serve_guarded(Guards::default(), replica, wall_ms, local, incoming, stop).await
}

/// Does the same as [`serve`], behind the guards of a node.
pub async fn serve_guarded(
    guards: Guards,
    replica: Replica,
    wall_ms: WallClock,
    local: Arc<dyn LocalNode>,
    incoming: impl Stream<Item = io::Result<Accepted>> + Send,
    stop: impl Future<Output = ()> + Send,
) -> Result<(), tonic::transport::Error> {
    serve_boxed(guards, replica, wall_ms, local, Box::pin(incoming), Box::pin(stop)).await
}

/// Boxes the arguments, so that the services are compiled once, in this crate, and not in every program that
/// serves them.
fn serve_boxed<'a>(
    guards: Guards,
    replica: Replica,
    wall_ms: WallClock,
    local: Arc<dyn LocalNode>,
    incoming: BoxStream<'a, io::Result<Accepted>>,
    stop: BoxFuture<'a, ()>,
) -> BoxFuture<'a, Result<(), tonic::transport::Error>> {
    Box::pin(serve_all(guards, replica, wall_ms, local, incoming, stop))
}

async fn serve_all(
    guards: Guards,
    replica: Replica,
    wall_ms: WallClock,
    local: Arc<dyn LocalNode>,
    incoming: BoxStream<'_, io::Result<Accepted>>,
    stop: BoxFuture<'_, ()>,
) -> Result<(), tonic::transport::Error> {
    let Guards { gate, client_memory, requests } = guards;
    let reporter = HealthReporter::new();
    let health_updates = tokio::spawn(update_health(replica.clone(), reporter.clone()));

    // The stop waits for open calls, so watches of the health service must learn of it and end.
    let is_stopping = watch::Sender::new(false);
    let health = NodeHealth::new(reporter, is_stopping.subscribe());
    let stop = async {
        stop.await;
        is_stopping.send_replace(true);
    };

    // No method names the details of a refusal, but a generic client needs their types to show the reason.
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(wire::FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_types::pb::FILE_DESCRIPTOR_SET)
    };
    let reflection_v1 = reflection().build_v1().expect("the descriptors are our own");
    // Python's client and older clients use this version.
    let reflection_v1alpha = reflection().build_v1alpha().expect("the descriptors are our own");

    // Other nodes get this node's status for as long as `status` lives, which is until the server stops.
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

    let connections = incoming.map(|socket| Ok::<_, io::Error>(Connection::new(socket?, &client_memory)));

    // The first layer is the outermost, so the metrics also count the refusals of the other two.
    let served = Server::builder()
        .max_concurrent_streams(Some(STREAMS_PER_CONNECTION_MAX))
        .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
        .http2_max_pending_accept_reset_streams(Some(RESET_STREAMS_MAX))
        .layer(ObserveLayer(requests))
        .layer(bounds)
        .layer(LoginLayer(gate))
        .add_service(with_options!(HealthServer::new(health)))
        .add_service(with_options!(reflection_v1))
        .add_service(with_options!(reflection_v1alpha))
        .add_service(with_options!(LeaseServiceServer::new(leases)))
        .add_service(with_options!(OrderServiceServer::new(orders)))
        .add_service(with_options!(ConfigServiceServer::new(config)))
        .add_service(with_options!(AccountServiceServer::new(accounts)))
        .add_service(with_options!(AccessServiceServer::new(access)))
        .add_service(with_options!(ClusterServiceServer::new(cluster)))
        .add_service(with_options!(BackupServiceServer::new(backups)))
        .add_service(with_options!(VenueServiceServer::new(venues)))
        .serve_with_incoming_shutdown(connections, stop)
        .await;
    health_updates.abort();
    served
}
