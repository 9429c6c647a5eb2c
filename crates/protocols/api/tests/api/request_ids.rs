//! The rule of a `request_id`: the same request under it runs once, and any other request under it is
//! refused.
//!
//! The requests are changed through their descriptors, so a new field and a new write are tested without a
//! change here.

use std::net::IpAddr;
use std::sync::Arc;

use access::{Caller, Gate, Login, Proof};
use api::{Guarded, Reason};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, FieldDescriptor, Kind, ReflectMessage, Value};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand::{RngExt, SeedableRng};
use testing::desk::name;
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic::{Request, Status};
use tonic_prost::ProstCodec;
use wire::Method;
use wire::v1::config_service_server::ConfigService;
use wire::v1::{self, order_report};

use crate::fixture::Fixture;
use crate::server::Served;

const SEED: u64 = 44;

/// Number of changed copies of each write.
const CHANGES_PER_WRITE: usize = 40;

/// The part that all replies to writes share.
#[derive(Clone, PartialEq, Message)]
struct Reply {
    #[prost(message, optional, tag = 1)]
    header: Option<v1::ReplyHeader>,
}

#[derive(Clone, Debug)]
struct Write {
    method: Method,
    request: DynamicMessage,
}

impl Write {
    fn with_id(&self, id: [u8; 16]) -> Self {
        let mut write = self.clone();
        write.request.set_field_by_name("request_id", Value::Bytes(id.to_vec().into()));
        write
    }

    async fn send(&self, channel: &Channel) -> Result<v1::ReplyHeader, Status> {
        let mut client = Grpc::new(channel.clone());
        client.ready().await.unwrap();

        let codec = ProstCodec::<DynamicMessage, Reply>::default();
        let reply = client
            .unary(Request::new(self.request.clone()), self.method.path().parse().unwrap(), codec)
            .await?;
        Ok(reply.into_inner().header.unwrap())
    }
}

fn is_reused<T>(answer: &Result<T, Status>) -> bool {
    answer.as_ref().is_err_and(|refused| {
        api::reason_of(refused) == Some(Reason::Invalid)
            && refused.message().starts_with("request_id: already used")
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn every_write_is_bound_to_its_id() {
    let fixture = Fixture::new().await;
    let served = Served::new(fixture.replica.clone());
    let channel = served.channel().await;
    let writes = writes(&fixture).await;
    let mut random = StdRng::seed_from_u64(SEED);

    for write in &writes {
        fixture.prepare_hand_over();
        let id = random.random();
        let write = write.with_id(id);
        let first = write.send(&channel).await;

        // The log may refuse the write itself. It uses its id all the same.
        let other = writes.iter().filter(|other| other.method != write.method).choose(&mut random).unwrap();
        let answer = other.with_id(id).send(&channel).await;
        assert!(is_reused(&answer), "{:?} after {:?} with {first:?}: {answer:?}", other.method, write.method);

        // The same method with any other field is another request too.
        let mut reached_log = 0;
        for _ in 0..CHANGES_PER_WRITE {
            let mut changed = write.clone();
            change_one_field(&mut changed.request, &mut random);
            assert_ne!(identity(&changed), identity(&write), "{changed:?}");

            // A malformed request is refused before the log, and a dry run writes nothing.
            let answer = changed.send(&channel).await;
            let is_dry_run = changed.request.has_field_by_name("dry_run");
            let is_refused = answer.as_ref().is_err_and(|refused| !api::is_repeated(refused));
            assert!(is_refused || is_dry_run, "{changed:?}: {answer:?}");
            reached_log += usize::from(is_reused(&answer));
        }
        assert!(reached_log > 0, "no change of {:?} was valid", write.method);

        // The request itself still gets its first answer.
        match (first, write.send(&channel).await) {
            (Ok(first), Ok(again)) => assert!(again.repeated && again.serial == first.serial, "{write:?}"),
            (Err(first), Err(again)) => {
                assert_eq!(api::reason_of(&first), api::reason_of(&again), "{write:?}")
            }
            (first, again) => panic!("{write:?}: {first:?}, then {again:?}"),
        }
    }
}

fn identity(write: &Write) -> wire::fingerprint::Identity {
    wire::fingerprint::identify(write.method, &write.request.encode_to_vec())
}

/// Changes one field other than `request_id`, at any depth.
fn change_one_field(message: &mut DynamicMessage, random: &mut StdRng) {
    let fields: Vec<_> = message.descriptor().fields().filter(|field| field.name() != "request_id").collect();
    let field = fields.choose(random).unwrap();

    match message.get_field_mut(field) {
        Value::List(elements) if !elements.is_empty() && random.random() => {
            let index = random.random_range(0..elements.len());
            change_value(&mut elements[index], field, random);
        }
        Value::List(elements) => elements.push(Value::default_value(&field.kind())),
        value => change_value(value, field, random),
    }
}

fn change_value(value: &mut Value, field: &FieldDescriptor, random: &mut StdRng) {
    match (value, field.kind()) {
        (Value::Message(message), _) => change_one_field(message, random),
        (Value::Bool(flag), _) => *flag = !*flag,
        (Value::I32(number), _) => *number += 1,
        (Value::I64(number), _) => *number += 1,
        (Value::U32(number), _) => *number += 1,
        (Value::U64(number), _) => *number += 1,
        // A digit fits into names and into decimals.
        (Value::String(text), _) => text.push('1'),
        (Value::Bytes(bytes), _) => *bytes = vec![2; bytes.len()].into(),
        (Value::EnumNumber(number), Kind::Enum(values)) => {
            *number = values
                .values()
                .map(|value| value.number())
                .filter(|other| other != number)
                .choose(random)
                .unwrap();
        }
        (value, _) => panic!("{} has a new type: {value:?}", field.full_name()),
    }
}

/// Returns a request that reaches the log for each method with a `request_id`.
async fn writes(fixture: &Fixture) -> Vec<Write> {
    let pool = DescriptorPool::decode(wire::FILE_DESCRIPTOR_SET).unwrap();
    let mut requests = [
        lease_requests(),
        standby_requests(fixture),
        order_requests(fixture).await,
        desk_requests(fixture).await,
        access_requests(),
    ]
    .concat();

    let mut writes = Vec::new();
    for service in pool.services() {
        for method in
            service.methods().filter(|method| method.input().get_field_by_name("request_id").is_some())
        {
            let known = Method::from_path(&format!("/{}/{}", service.full_name(), method.name())).unwrap();
            // It writes only while the trading day is ahead of the clock.
            if known == Method::ConfigSetDay {
                continue;
            }

            let index = requests.iter().position(|(method, _)| *method == known);
            let (_, encoded) =
                requests.remove(index.unwrap_or_else(|| panic!("add a request for {known:?}")));
            let request = DynamicMessage::decode(method.input(), encoded.as_slice()).unwrap();
            writes.push(Write { method: known, request });
        }
    }
    writes
}

fn reason() -> Option<v1::Reason> {
    Some(v1::Reason { actor: "ann".into(), text: "drill".into() })
}

fn lease_requests() -> Vec<(Method, Vec<u8>)> {
    let (name, holder) = (String::from("spare"), String::from("bot"));
    let acquire = v1::AcquireRequest {
        name: name.clone(),
        holder: holder.clone(),
        ttl_ms: 600_000,
        ..Default::default()
    };
    let renew =
        v1::RenewRequest { name: name.clone(), holder: holder.clone(), token: 1, ..Default::default() };
    let release = v1::ReleaseRequest { name, holder, token: 1, ..Default::default() };
    let election = v1::SetElectionRequest { name: "leader".into(), reason: reason(), ..Default::default() };
    vec![
        (Method::LeaseSetElection, election.encode_to_vec()),
        (Method::LeaseAcquire, acquire.encode_to_vec()),
        (Method::LeaseRenew, renew.encode_to_vec()),
        (Method::LeaseRelease, release.encode_to_vec()),
    ]
}

fn standby_requests(fixture: &Fixture) -> Vec<(Method, Vec<u8>)> {
    let entries = vec![v1::StateEntry { key: "level".into(), value: Some("3".into()) }];
    let write =
        v1::WriteStateRequest { name: "desk".into(), token: fixture.token, entries, ..Default::default() };
    let hand_over = v1::HandOverRequest { name: "desk".into(), reason: reason(), ..Default::default() };
    let acknowledge = v1::AcknowledgeOrderRequest { order_id: 1, reason: reason(), ..Default::default() };
    vec![
        (Method::LeaseWriteState, write.encode_to_vec()),
        (Method::LeaseHandOver, hand_over.encode_to_vec()),
        (Method::OrderAcknowledge, acknowledge.encode_to_vec()),
    ]
}

async fn order_requests(fixture: &Fixture) -> Vec<(Method, Vec<u8>)> {
    let order_id = fixture.opened("open").await.order_id;
    let submit = v1::SubmitRequest { order: Some(fixture.gateway_order("submitted")), ..Default::default() };
    let authorize = v1::AuthorizeRequest { order: Some(fixture.order("authorized")), ..Default::default() };
    let batch =
        v1::SubmitBatchRequest { orders: vec![fixture.gateway_order("batched")], ..Default::default() };

    let which = Some(v1::cancel_request::Which::OrderId(order_id));
    let cancel =
        v1::CancelRequest { which, lease: "desk".into(), token: fixture.token, ..Default::default() };

    let sent = fixture.submit(fixture.gateway_order("forced")).await.unwrap().order.unwrap();
    let force = v1::ForceCancelRequest { order_id: sent.order_id, reason: reason(), ..Default::default() };

    let which = Some(v1::replace_request::Which::OrderId(order_id));
    let replace = v1::ReplaceRequest { which, order: Some(fixture.order("new")), ..Default::default() };

    let amend = v1::AmendRequest {
        which: Some(v1::amend_request::Which::OrderId(order_id)),
        price: Some("101".into()),
        lease: "desk".into(),
        token: fixture.token,
        ..Default::default()
    };

    let adopt = v1::AdoptRequest {
        account: "desk".into(),
        strategy: "mm".into(),
        order_ids: vec![order_id],
        reason: reason(),
        ..Default::default()
    };

    let which = Some(order_report::Which::OrderId(order_id));
    let reports = vec![v1::OrderReport { which, acknowledged: true, ..Default::default() }];
    vec![
        (Method::OrderSubmit, submit.encode_to_vec()),
        (Method::OrderAuthorize, authorize.encode_to_vec()),
        (Method::OrderSubmitBatch, batch.encode_to_vec()),
        (Method::OrderSubmitOco, fixture.oco().encode_to_vec()),
        (Method::OrderAuthorizeOco, fixture.oco().encode_to_vec()),
        (Method::OrderCancel, cancel.encode_to_vec()),
        (Method::OrderForceCancel, force.encode_to_vec()),
        (Method::OrderReplace, replace.encode_to_vec()),
        (Method::OrderAmend, amend.encode_to_vec()),
        (Method::OrderAdopt, adopt.encode_to_vec()),
        (Method::OrderReport, v1::ReportRequest { reports, ..Default::default() }.encode_to_vec()),
        (
            Method::OrderResolve,
            v1::ResolveRequest { order_id, reason: reason(), ..Default::default() }.encode_to_vec(),
        ),
    ]
}

async fn desk_requests(fixture: &Fixture) -> Vec<(Method, Vec<u8>)> {
    let shown = fixture.config().show(Request::new(v1::ShowRequest {})).await.unwrap().into_inner();
    let apply =
        v1::ApplyRequest { configuration: shown.configuration, reason: reason(), ..Default::default() };

    let subject = Some(v1::Subject { scope: v1::Scope::Trader.into(), name: "bob".into() });
    let kill = v1::SetKillSwitchRequest { subject, engaged: true, reason: reason(), ..Default::default() };
    let breaker = v1::SetBreakerRequest {
        venue: "other".into(),
        forced_open: true,
        reason: reason(),
        ..Default::default()
    };

    let stop = v1::StopRequest { subject: normal_mode().subject, reason: reason(), ..Default::default() };
    let resume = v1::ResumeRequest { subject: normal_mode().subject, reason: reason(), ..Default::default() };

    let adjust = v1::AdjustPositionRequest {
        account: "desk".into(),
        strategy: "mm".into(),
        symbol: "BTCUSDT".into(),
        by: "1".into(),
        reason: reason(),
        ..Default::default()
    };
    let acknowledge = v1::AcknowledgeLostStopRequest {
        account: "desk".into(),
        strategy: "mm".into(),
        symbol: "BTCUSDT".into(),
        reason: reason(),
        ..Default::default()
    };
    let accept = v1::AcceptFindingRequest { id: 1, reason: reason(), ..Default::default() };
    let verify = v1::VerifyRequest { account: "desk".into(), ..Default::default() };
    let assign = v1::AssignRequest {
        account: "desk".into(),
        strategy: "mm".into(),
        symbol: "BTCUSDT".into(),
        from: v1::PositionSource::ByHand.into(),
        reason: reason(),
        ..Default::default()
    };
    let job = Some(v1::Job { kind: v1::JobKind::Backup.into(), passed: true, ..Default::default() });
    vec![
        (Method::ConfigApply, apply.encode_to_vec()),
        (Method::ConfigSetKillSwitch, kill.encode_to_vec()),
        (Method::ConfigStop, stop.encode_to_vec()),
        (Method::ConfigResume, resume.encode_to_vec()),
        (Method::ConfigSetMode, normal_mode().encode_to_vec()),
        (Method::ConfigSetBreaker, breaker.encode_to_vec()),
        (Method::AccountAdjustPosition, adjust.encode_to_vec()),
        (Method::AccountAcknowledgeLostStop, acknowledge.encode_to_vec()),
        (Method::AccountAcceptFinding, accept.encode_to_vec()),
        (Method::AccountVerify, verify.encode_to_vec()),
        (Method::AccountAssign, assign.encode_to_vec()),
        (Method::ClusterRecordJob, v1::RecordJobRequest { job, ..Default::default() }.encode_to_vec()),
    ]
}

fn normal_mode() -> v1::SetModeRequest {
    let subject = Some(v1::Subject { scope: v1::Scope::Account.into(), name: "desk".into() });
    v1::SetModeRequest {
        subject,
        mode: v1::TradingMode::Normal.into(),
        reason: reason(),
        ..Default::default()
    }
}

fn access_requests() -> Vec<(Method, Vec<u8>)> {
    let admin = v1::UserRole::Admin.into();
    let add = v1::AddUserRequest {
        user: Some(v1::User { name: "ann".into(), role: admin, ..Default::default() }),
        ..Default::default()
    };
    let rights = v1::ChangeRightsRequest { user: "ann".into(), role: admin, ..Default::default() };
    let issue = v1::IssueTokenRequest { user: "ann".into(), hash: vec![1; 32].into(), ..Default::default() };
    vec![
        (Method::AccessAddUser, add.encode_to_vec()),
        (Method::AccessChangeRights, rights.encode_to_vec()),
        (
            Method::AccessRemoveUser,
            v1::RemoveUserRequest { user: "bob".into(), ..Default::default() }.encode_to_vec(),
        ),
        (
            Method::AccessSetPassword,
            v1::SetPasswordRequest { user: "ann".into(), ..Default::default() }.encode_to_vec(),
        ),
        (Method::AccessIssueToken, issue.encode_to_vec()),
        (Method::AccessRevokeToken, v1::RevokeTokenRequest { id: 1, ..Default::default() }.encode_to_vec()),
        (Method::AccessEnforce, v1::EnforceRequest::default().encode_to_vec()),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn fingerprint_ignores_fields_added_by_node() {
    let fixture = Fixture::new().await;
    let request = v1::SetModeRequest { request_id: vec![7; 16].into(), ..normal_mode() };

    // Each attempt has another time and another address, and both go into the audit record.
    let send = async |attempt: u8, request: v1::SetModeRequest| {
        let config = api::Config::new(fixture.replica.clone(), Arc::new(move || i64::from(attempt)));
        let config = Guarded::new(config, Gate::default(), fixture.replica.clone());
        let login = Some(Login { user: name("ann"), proof: Proof::Certificate });
        let caller = Caller { login, address: Some(IpAddr::from([192, 0, 2, attempt])), ..Caller::default() };
        let reply = caller.scope(config.set_mode(Request::new(request))).await;
        reply.map(|reply| reply.into_inner().header.unwrap().repeated)
    };
    assert!(!send(1, request.clone()).await.unwrap());
    assert!(send(2, request.clone()).await.unwrap());

    // The actor counts as the client sent it, although the login replaces it.
    let reason = Some(v1::Reason { actor: "bob".into(), text: "drill".into() });
    assert!(is_reused(&send(1, v1::SetModeRequest { reason, ..request }).await));
}
