//! The floor of a gRPC load: one server that only answers, with no log, no peers and no checks.
//!
//! It is this program, started again, so that its CPU time counts apart from that of the clients. Its figures
//! are the limit that the clients and the libraries of gRPC set to any server on this machine.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::stream::BoxStream;
use tests::ports::Ports;
use tests::{grpc, wait};
use tokio::process::Child;
use tonic::transport::{Channel, Server};
use tonic::{Request, Response, Status};
use wire::v1;
use wire::v1::lease_service_server::{LeaseService, LeaseServiceServer};

use super::scenario::Operation;
use super::system::spawn_server;
use super::tenure::LeaseClient;
use super::{key, value};

const READY_WITHIN: Duration = Duration::from_secs(10);

pub(super) struct Floor {
    server: Child,
    ports: Ports,
}

impl Floor {
    /// Starts a server that ends with this process.
    pub(super) async fn start(program: &Path) -> Result<Self> {
        let ports = Ports::claim()?;
        let server = spawn_server(program, |command| _ = command.args(["floor", &port(&ports).to_string()]))?;
        let floor = Self { server, ports };

        let answers = || async { Self::client(floor.connect()?, 0).call(Operation::Read).await.map(Some) };
        wait::until(READY_WITHIN, "an answer of the floor", answers).await?;
        Ok(floor)
    }

    pub(super) fn pid(&self) -> Result<u32> {
        self.server.id().context("the floor has ended")
    }

    pub(super) fn connect(&self) -> Result<Channel> {
        grpc::channel(port(&self.ports))
    }

    pub(super) fn client(channel: Channel, client: usize) -> LeaseClient {
        LeaseClient::new(channel, key(client), value(), 1)
    }
}

fn port(ports: &Ports) -> u16 {
    ports.base + 101
}

/// Serves on one thread, as a node does, until the process is killed.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn serve(port: &str) -> Result<()> {
    let server = Server::builder().add_service(LeaseServiceServer::new(Answers));
    Ok(server.serve((Ipv4Addr::LOCALHOST, port.parse()?).into()).await?)
}

/// Answers renewals and reads with messages as large as those of a node.
struct Answers;

type Reply<T> = Result<Response<T>, Status>;

fn header() -> Option<v1::ReplyHeader> {
    Some(v1::ReplyHeader { cluster_id: "0".repeat(32), node: 1, term: 1, ..Default::default() })
}

fn lease(name: String) -> Option<v1::Lease> {
    Some(v1::Lease { name, holder: Some(value()), token: Some(1), ..Default::default() })
}

fn unused<T>() -> Reply<T> {
    Err(Status::unimplemented("no load makes this call"))
}

#[tonic::async_trait]
impl LeaseService for Answers {
    type WatchStream = BoxStream<'static, Result<v1::WatchResponse, Status>>;

    async fn renew(&self, request: Request<v1::RenewRequest>) -> Reply<v1::RenewResponse> {
        Ok(Response::new(v1::RenewResponse { header: header(), lease: lease(request.into_inner().name) }))
    }

    async fn get(&self, request: Request<v1::GetRequest>) -> Reply<v1::GetResponse> {
        Ok(Response::new(v1::GetResponse {
            header: header(),
            lease: lease(request.into_inner().name),
            other_database: None,
        }))
    }

    async fn acquire(&self, _: Request<v1::AcquireRequest>) -> Reply<v1::AcquireResponse> {
        unused()
    }

    async fn release(&self, _: Request<v1::ReleaseRequest>) -> Reply<v1::ReleaseResponse> {
        unused()
    }

    async fn stand_by(&self, _: Request<v1::StandByRequest>) -> Reply<v1::StandByResponse> {
        unused()
    }

    async fn read_state(&self, _: Request<v1::ReadStateRequest>) -> Reply<v1::ReadStateResponse> {
        unused()
    }

    async fn write_state(&self, _: Request<v1::WriteStateRequest>) -> Reply<v1::WriteStateResponse> {
        unused()
    }

    async fn report_holder(&self, _: Request<v1::ReportHolderRequest>) -> Reply<v1::ReportHolderResponse> {
        unused()
    }

    async fn hand_over(&self, _: Request<v1::HandOverRequest>) -> Reply<v1::HandOverResponse> {
        unused()
    }

    async fn set_election(&self, _: Request<v1::SetElectionRequest>) -> Reply<v1::SetElectionResponse> {
        unused()
    }

    async fn list_elections(&self, _: Request<v1::ListElectionsRequest>) -> Reply<v1::ListElectionsResponse> {
        unused()
    }

    async fn list_grants(&self, _: Request<v1::ListGrantsRequest>) -> Reply<v1::ListGrantsResponse> {
        unused()
    }

    async fn list(&self, _: Request<v1::ListRequest>) -> Reply<v1::ListResponse> {
        unused()
    }

    async fn watch(&self, _: Request<v1::WatchRequest>) -> Reply<Self::WatchStream> {
        unused()
    }
}
