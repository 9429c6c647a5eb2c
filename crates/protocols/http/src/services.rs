//! [`Services`]: the gRPC services behind the routes, and the state from which each handler takes the one
//! that it needs.
//!
//! They are trait objects, so that the handlers are compiled once, in this crate, and not in every program
//! that serves them.

use std::sync::Arc;

use axum::extract::FromRef;
use consensus::Replica;
use futures_util::stream::BoxStream;
use tonic::Status;
use wire::v1::access_service_server::AccessService;
use wire::v1::account_service_server::AccountService;
use wire::v1::backup_service_server::BackupService;
use wire::v1::cluster_service_server::ClusterService;
use wire::v1::config_service_server::ConfigService;
use wire::v1::lease_service_server::LeaseService;
use wire::v1::order_service_server::OrderService;
use wire::v1::{self, venue_service_server::VenueService};

/// The services behind the routes. Each must check the rights of its caller to leases and accounts.
pub struct Services {
    pub leases: Leases,
    pub orders: Orders,
    pub config: Config,
    pub accounts: Accounts,
    pub access: Access,
    pub cluster: Cluster,
    pub backups: Backups,
    pub venues: Venues,
}

pub(crate) type Leases = Arc<dyn LeaseService<WatchStream = Answers<v1::WatchResponse>>>;
pub(crate) type Orders = Arc<dyn OrderService<WatchStream = Answers<v1::WatchOrdersResponse>>>;
pub(crate) type Config = Arc<dyn ConfigService>;
pub(crate) type Accounts = Arc<dyn AccountService>;
pub(crate) type Access = Arc<dyn AccessService>;
pub(crate) type Cluster = Arc<dyn ClusterService<WatchStream = Answers<v1::ClusterServiceWatchResponse>>>;
pub(crate) type Venues = Arc<
    dyn VenueService<
            WatchBalancesStream = Answers<v1::WatchBalancesResponse>,
            ProbeStream = Answers<v1::ProbeResponse>,
        >,
>;
pub(crate) type Backups = Arc<
    dyn BackupService<
            ReadSnapshotStream = Answers<v1::ReadSnapshotResponse>,
            ReadLogStream = Answers<v1::ReadLogResponse>,
            ReadHistoryStream = Answers<v1::ReadHistoryResponse>,
        >,
>;

/// The answers of a streaming method.
pub(crate) type Answers<T> = BoxStream<'static, Result<T, Status>>;

/// Returns the body of `/metrics`.
pub(crate) type MetricsText = Arc<dyn Fn() -> String + Send + Sync>;

/// The state of the router. A handler names the part that it needs, such as `State<Leases>`.
#[derive(Clone)]
pub(crate) struct Shared {
    pub(crate) replica: Replica,
    pub(crate) services: Arc<Services>,
    pub(crate) metrics_text: MetricsText,
}

macro_rules! parts {
    ($($part:ty = $($field:ident).+;)+) => {
        $(impl FromRef<Shared> for $part {
            fn from_ref(shared: &Shared) -> Self {
                shared.$($field).+.clone()
            }
        })+
    };
}

parts! {
    Replica = replica;
    MetricsText = metrics_text;
    Leases = services.leases;
    Orders = services.orders;
    Config = services.config;
    Accounts = services.accounts;
    Access = services.access;
    Cluster = services.cluster;
    Backups = services.backups;
    Venues = services.venues;
}
