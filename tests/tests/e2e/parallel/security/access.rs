//! Users and their permissions over gRPC, HTTP and the command line: who may send which request, the dry run,
//! and the change to enforced permissions on a running cluster.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::cli::CommandResult;
use tests::cluster::{Cluster, Options};
use tests::{grpc, http, suite, wait};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Request, Status};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;
use wire::Method;
use wire::v1::{self, venue_service_client::VenueServiceClient};

/// The role matrix: each method and route, with the roles that may send it.
const MATRIX: &str = include_str!("access_matrix.txt");

const ROUTER: &str = include_str!("../../../../../crates/protocols/http/src/router.rs");

pub(super) const ROLES: [&str; 4] = ["viewer", "trader", "operator", "admin"];

/// Time for a method to answer, or to open its stream.
const ANSWERS_WITHIN: Duration = Duration::from_secs(30);

/// Runs a command with `-o json` and with text on standard input. `token` is the access token of a user, or
/// empty for no login.
pub(crate) async fn run_as(
    cluster: &Cluster,
    token: &str,
    input: &str,
    arguments: &[&str],
) -> Result<CommandResult> {
    let mut command = Command::new(suite::binary());
    command.args(["-o", "json"]).args(arguments).env("TENURE_ENDPOINTS", cluster.endpoints().join(","));
    command.env_remove("TENURE_TOKEN").envs((!token.is_empty()).then_some(("TENURE_TOKEN", token)));
    let authority = cluster.authority().join("authority.crt");
    command.envs(authority.exists().then_some(("TENURE_TLS_AUTHORITY", authority)));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn()?;
    let mut stdin = child.stdin.take().context("standard input is piped")?;
    // A command that reads nothing may have ended already.
    let _ = stdin.write_all(input.as_bytes()).await;
    drop(stdin);
    let output = child.wait_with_output().await?;
    Ok(CommandResult {
        code: output.status.code().context("it ended by a signal")?,
        stdout: String::from_utf8(output.stdout)?,
        stderr: String::from_utf8(output.stderr)?,
        took: Duration::ZERO,
    })
}

/// Runs a command as [`run_as`] does, and returns its output. Fails if the command does.
pub(crate) async fn json_as(cluster: &Cluster, token: &str, arguments: &[&str]) -> Result<Value> {
    let ran = run_as(cluster, token, "", arguments).await?;
    ensure!(ran.code == 0, "{arguments:?}: {ran:?}");
    ran.json()
}

/// Adds a user for each role, all with the leases under `desk/` and the account `main`. Returns their tokens
/// in the order of [`ROLES`]: that of the admin has the index 3.
pub(crate) async fn add_roles(cluster: &Cluster) -> Result<Vec<String>> {
    add_roles_with(cluster, &["--lease-prefix", "desk/", "--account", "main"]).await
}

/// Adds a user for each role, all but the admin with this scope.
pub(crate) async fn add_roles_with(cluster: &Cluster, scope: &[&str]) -> Result<Vec<String>> {
    let mut tokens = Vec::new();
    for role in ROLES {
        let scope = if role == "admin" { &[] } else { scope };
        json_as(cluster, "", &[&["user", "add", role, "--role", role], scope].concat()).await?;
        let issued = json_as(cluster, "", &["token", "issue", role]).await?;
        tokens.push(issued["token"].as_str().context("the token")?.to_owned());
    }
    Ok(tokens)
}

/// Enforces permissions, and fails unless all three nodes confirm that. `admin` is the access token of an
/// admin.
pub(crate) async fn enforce(cluster: &Cluster, admin: &str) -> Result<()> {
    let enforced = json_as(cluster, admin, &["user", "enforce", "on", "--reason", "test"]).await?;
    ensure!(enforced["nodes"].as_array().is_some_and(|nodes| nodes.len() == 3), "{enforced}");
    Ok(())
}

/// Sends every gRPC method and HTTP route without a login and with each role. The least role that is allowed
/// must be that of `access_matrix.txt`.
#[test]
fn matrix_shows_who_may_send_what() {
    suite::parallel(async {
        let cluster = Cluster::start_with_desk().await?;
        let tokens = add_roles_with(&cluster, &["--all-leases", "--all-accounts"]).await?;
        enforce(&cluster, &tokens[3]).await?;

        let mut callers = vec![("anyone", "")];
        callers.extend(ROLES.into_iter().zip(tokens.iter().map(String::as_str)));

        let mut matrix = String::new();
        for method in Method::ALL {
            let mut allowed = Vec::new();
            for &(role, token) in &callers {
                if is_method_allowed(cluster.api(1), method, token).await? {
                    allowed.push(role);
                }
            }
            matrix += &format!("{}: {}\n", method.name(), least_role(&allowed));
        }

        for (verb, path) in routes() {
            let mut allowed = Vec::new();
            for &(role, token) in &callers {
                if is_route_allowed(cluster.http(1), verb, path, token).await? {
                    allowed.push(role);
                }
            }
            matrix += &format!("{verb} {path}: {}\n", least_role(&allowed));
        }

        ensure!(matrix == MATRIX, "the matrix has changed; access_matrix.txt must have:\n{matrix}");
        Ok(())
    });
}

/// Returns the least role that is allowed. Each role includes those before it; if the list breaks that rule,
/// it is returned whole, so that the matrix differs.
fn least_role(allowed: &[&'static str]) -> String {
    let all = ["anyone", "viewer", "trader", "operator", "admin"];
    match allowed.first() {
        Some(first) if all.ends_with(allowed) => (*first).to_owned(),
        _ => format!("{allowed:?}"),
    }
}

/// Returns the HTTP method and the path of every route, from the source text of the router.
pub(super) fn routes() -> Vec<(&'static str, &'static str)> {
    let routes = ROUTER.split(".route(\"").skip(1).flat_map(|route| {
        let (path, rest) = route.split_once('"').unwrap_or_default();
        let handlers = rest.split("))").next().unwrap_or_default();
        let verbs = [("get(", "GET"), ("probe(", "GET"), ("post(", "POST"), ("put(", "PUT")];
        verbs.into_iter().filter(|(handler, _)| handlers.contains(handler)).map(move |(_, verb)| (verb, path))
    });
    routes.collect()
}

/// Returns whether a request passes the check of permissions. It may still fail for another reason.
async fn is_route_allowed(port: u16, verb: &str, path: &str, token: &str) -> Result<bool> {
    let path =
        path.replace("{name}", "desk%2Fa").replace("{scope}", "account:main").replace("{venue}", "sim");
    let path = path.replace("{check}", "state").replace("{id}", "1").replace("{*file}", "icon.svg");
    let authorization =
        if token.is_empty() { String::new() } else { format!("authorization: Bearer {token}\r\n") };
    // Without a body no request changes anything.
    let sent = http::send_as(port, &format!("{verb} {path}"), &authorization, "").await?;
    let answer = sent.response_or_stream().await.with_context(|| format!("{verb} {path}"))?;
    Ok(!["LOGIN_REQUIRED", "ACCESS_DENIED"].iter().any(|reason| answer.body.contains(reason)))
}

/// Returns whether a call passes the check of permissions. Its request changes nothing.
async fn is_method_allowed(port: u16, method: Method, token: &str) -> Result<bool> {
    let body = match method {
        // Protobuf for field 1: `enforced = true`, and `to = 99`. Empty requests would end the enforcement,
        // and hand over to any node.
        Method::AccessEnforce => &[8, 1][..],
        Method::ClusterTransferLeader => &[8, 99],
        _ => &[],
    };
    let mut client = Grpc::new(grpc::channel(port)?);
    client.ready().await?;
    let mut request = Request::new(body);
    if !token.is_empty() {
        let value: MetadataValue<Ascii> = format!("Bearer {token}").parse()?;
        request.metadata_mut().insert("authorization", value);
    }
    let path = PathAndQuery::from_static(method.path());

    // A denial comes instead of the response's headers, so a stream need not send a message.
    let answer = tokio::time::timeout(ANSWERS_WITHIN, client.server_streaming(request, path, Raw)).await;
    let answer = answer.with_context(|| format!("{} does not answer", method.name()))?;
    let refused = answer.err().and_then(|status| grpc::reason(&status));
    Ok(!matches!(refused.as_deref(), Some("LOGIN_REQUIRED" | "ACCESS_DENIED")))
}

/// Sends encoded messages, and ignores the content of answers.
struct Raw;

impl Codec for Raw {
    type Encode = &'static [u8];
    type Decode = ();
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Raw {
    type Item = &'static [u8];
    type Error = Status;

    fn encode(&mut self, message: &'static [u8], out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        bytes::BufMut::put_slice(out, message);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = ();
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<()>, Status> {
        let length = bytes::Buf::remaining(message);
        bytes::Buf::advance(message, length);
        Ok(Some(()))
    }
}

/// Before permissions are enforced, the bot uses one lease within its prefix and one outside. The dry run
/// must list exactly the two requests that would be denied.
#[test]
fn dry_run_lists_requests_of_bot() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        json_as(&cluster, "", &["user", "add", "root", "--role", "admin"]).await?;
        json_as(&cluster, "", &["user", "add", "bot-1", "--role", "trader", "--lease-prefix", "desk/"])
            .await?;
        let root = json_as(&cluster, "", &["token", "issue", "root"]).await?["token"].clone();
        let bot =
            json_as(&cluster, "", &["token", "issue", "bot-1", "--expires", "90d"]).await?["token"].clone();
        let (root, bot) = (root.as_str().context("a token")?, bot.as_str().context("a token")?);
        for name in ["desk/a", "other"] {
            json_as(&cluster, bot, &["lease", "acquire", name, "--holder", "h", "--ttl", "10m"]).await?;
            json_as(&cluster, bot, &["lease", "get", name]).await?;
        }

        let rows = json_as(&cluster, root, &["user", "enforce", "--dry-run"]).await?;
        let of_bot: Vec<_> = rows
            .as_array()
            .context("a list")?
            .iter()
            .filter(|row| row["user"] == "bot-1")
            .map(|row| format!("{} {} {}", row["address"], row["request"], row["count"]))
            .collect();
        let expected = ["Acquire", "Get"].map(|method| format!("\"127.0.0.1\" \"LeaseService/{method}\" 1"));
        ensure!(of_bot == expected, "{rows}");

        // Without the login of an admin in the same command nothing is enforced.
        for token in ["", bot] {
            run_as(&cluster, token, "", &["user", "enforce", "on"]).await?.expect(4, "LOGIN_REQUIRED")?;
        }
        enforce(&cluster, root).await?;
        run_as(&cluster, bot, "", &["lease", "get", "other"]).await?.expect(4, "ACCESS_DENIED")?;
        run_as(&cluster, "", "", &["lease", "get", "desk/a"]).await?.expect(4, "LOGIN_REQUIRED")?;
        json_as(&cluster, bot, &["lease", "get", "desk/a"]).await?;
        let seen = json_as(&cluster, bot, &["lease", "list"]).await?;
        ensure!(seen.as_array().is_some_and(|leases| leases.len() == 1), "{seen}");
        // Load balancers do not log in.
        for path in ["/livez", "/readyz", "/metrics"] {
            ensure!(http::code(cluster.http(1), path).await? == 200, "{path}");
        }
        Ok(())
    });
}

#[test]
fn last_admin_stays() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let tokens = add_roles(&cluster).await?;
        let admin = &tokens[3];
        enforce(&cluster, admin).await?;
        run_as(&cluster, admin, "", &["user", "remove", "admin", "--yes"]).await?.expect(6, "REFUSED")?;
        run_as(&cluster, admin, "", &["user", "grant", "admin", "--role", "viewer"])
            .await?
            .expect(6, "REFUSED")?;
        run_as(&cluster, &tokens[2], "", &["user", "list"]).await?.expect(4, "ACCESS_DENIED")?;

        let denied = wait::until(Duration::from_secs(10), "the audit record of the denial", || async {
            let records = json_as(&cluster, admin, &["audit", "list", "--action", "access denied"]).await?;
            Ok(records.as_array().and_then(|records| records.first().cloned()))
        })
        .await?;
        ensure!(
            denied["actor"].as_str().is_some_and(|actor| actor.starts_with("operator (token ")),
            "{denied}"
        );
        ensure!(denied["subject"] == "AccessService/ListUsers", "{denied}");
        Ok(())
    });
}

/// A second admin issues a token for the viewer, and leaves. The command that the removal prints revokes the
/// token. Every command then names the login as the cause, wherever a dead node is among the endpoints.
#[test]
fn revoked_token_outranks_dead_node() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let tokens = add_roles(&cluster).await?;
        enforce(&cluster, &tokens[3]).await?;

        // All commands go to one node, which so has applied each change before the next command.
        let live = format!("127.0.0.1:{}", cluster.api(1));
        let run = async |token: &str, endpoints: &str, command: &str| {
            let arguments: Vec<&str> = command.split(' ').chain(["--endpoints", endpoints]).collect();
            run_as(&cluster, token, "", &arguments).await
        };
        let issue = async |issuer: &str, user: &str| {
            let issued = run(issuer, &live, &format!("token issue {user}")).await?.expect(0, "")?.json()?;
            anyhow::Ok((issued["token"].as_str().context("the token")?.to_owned(), issued["id"].clone()))
        };

        run(&tokens[3], &live, "user add ann --role admin").await?.expect(0, "")?;
        let (ann, _) = issue(&tokens[3], "ann").await?;
        let (token, id) = issue(&ann, "viewer").await?;
        let revoke = format!("token revoke {id}");

        let asked = run(&tokens[3], &live, "user remove ann").await?.expect(2, "USAGE")?;
        let removed = run(&tokens[3], &live, "user remove ann --yes").await?.expect(0, "")?;
        ensure!(asked.stderr.contains(&revoke) && removed.stdout.contains(&revoke), "{asked:?} {removed:?}");
        run(&tokens[3], &live, &revoke).await?.expect(0, "")?;

        let dead = format!("unix:{}/dead.sock", cluster.data().display());
        let backup = format!("backup run {}/backups", cluster.data().display());
        for endpoints in [format!("{live},{dead}"), format!("{dead},{live}")] {
            for command in ["status", "lease list", "venue check", "cert reload", "init", backup.as_str()] {
                run(&token, &endpoints, command).await?.expect(4, "LOGIN_REQUIRED")?;
            }
            // A check keeps the exit codes of monitoring systems.
            let checked = run(&token, &endpoints, "check health").await?;
            ensure!(checked.code == 2 && checked.stdout.contains("needs a login"), "{checked:?}");
        }
        Ok(())
    });
}

/// A watch that is already open must end when its user loses the permission for that lease.
#[test]
fn stream_ends_with_the_right() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let tokens = add_roles(&cluster).await?;
        enforce(&cluster, &tokens[3]).await?;
        let mut request = Request::new(v1::WatchRequest { name: "desk/a".into(), ..Default::default() });
        let value: MetadataValue<Ascii> = format!("Bearer {}", tokens[0]).parse()?;
        request.metadata_mut().insert("authorization", value);
        let mut watch = grpc::leases(cluster.api(1))?.watch(request).await?.into_inner();
        ensure!(watch.message().await?.is_some(), "the present state");

        let revoke = ["user", "revoke", "viewer", "--lease-prefix", "desk/"];
        json_as(&cluster, &tokens[3], &revoke).await?;
        let ended = tokio::time::timeout(Duration::from_secs(10), watch.message()).await?;
        let reason = ended.err().and_then(|status| grpc::reason(&status));
        ensure!(reason.as_deref() == Some("ACCESS_DENIED"), "{reason:?}");
        Ok(())
    });
}

/// `access.without_login` lists only two probes, so the metrics and the gRPC health service need a login once
/// permissions are enforced.
#[test]
fn closed_endpoints_need_a_login() {
    suite::parallel(async {
        let set = vec!["access.without_login = [\"livez\", \"readyz\"]"];
        let cluster = Cluster::start_with(Options { set, ..Options::default() }).await?;
        let tokens = add_roles(&cluster).await?;
        let health = async |token: &str| {
            let mut request = Request::new(HealthCheckRequest::default());
            if !token.is_empty() {
                let value: MetadataValue<Ascii> = format!("Bearer {token}").parse()?;
                request.metadata_mut().insert("authorization", value);
            }
            let answer = HealthClient::new(grpc::channel(cluster.api(1))?).check(request).await;
            anyhow::Ok(
                answer.map_or_else(|refused| grpc::reason(&refused).unwrap_or_default(), |_| "ok".into()),
            )
        };
        let metrics = async |token: &str| {
            let authorization = format!("authorization: Bearer {token}\r\n");
            anyhow::Ok(
                http::send_as(cluster.http(1), "GET /metrics", &authorization, "")
                    .await?
                    .response()
                    .await?
                    .code,
            )
        };

        ensure!(metrics("").await? == 200 && health("").await? == "ok", "permissions are not enforced");
        let rows = json_as(&cluster, &tokens[3], &["user", "enforce", "--dry-run"]).await?.to_string();
        ensure!(rows.contains("GET /metrics") && rows.contains("grpc.health.v1.Health"), "{rows}");

        enforce(&cluster, &tokens[3]).await?;
        ensure!(metrics("").await? == 401 && health("").await? == "LOGIN_REQUIRED", "closed");
        ensure!(metrics(&tokens[0]).await? == 200 && health(&tokens[0]).await? == "ok", "a viewer may read");
        ensure!(http::code(cluster.http(1), "/readyz").await? == 200, "/readyz stays open");
        Ok(())
    });
}

#[test]
fn dev_opens_data_with_enforced_rights() {
    suite::parallel(async {
        let mut cluster = Cluster::start_with_desk().await?;
        let tokens = add_roles(&cluster).await?;
        enforce(&cluster, &tokens[3]).await?;
        cluster.stop().await?;
        cluster.start_again().await?;
        let announced = cluster.announced.join("\n");
        ensure!(announced.contains("TENURE_TOKEN"), "{announced}");
        // The command that it suggests issues a token without a login.
        let suggested =
            announced.lines().find_map(|line| line.trim().strip_prefix("tenure token issue NAME "));
        let [option, endpoint] = suggested.context("a command")?.split(' ').collect::<Vec<_>>()[..] else {
            anyhow::bail!("{announced}");
        };
        let issued = json_as(&cluster, "", &["token", "issue", "trader", option, endpoint]).await?;
        let token = issued["token"].as_str().context("the token")?;
        json_as(&cluster, token, &["lease", "list"]).await?;
        Ok(())
    });
}

#[test]
fn dev_starts_without_sockets() {
    suite::parallel(async {
        let mut cluster = Cluster::start().await?;
        cluster.stop().await?;
        // A directory at its path keeps a node from opening its socket.
        for node in 1..=3 {
            std::fs::create_dir(cluster.data().join(format!("node{node}/admin.sock")))?;
        }
        cluster.start_again().await
    });
}

#[test]
fn relay_needs_the_account_and_the_lease() {
    suite::parallel(async {
        let cluster = Cluster::start_with_desk().await?;
        let tokens = add_roles(&cluster).await?;
        enforce(&cluster, &tokens[3]).await?;
        let login: MetadataValue<Ascii> = format!("Bearer {}", tokens[1]).parse()?;
        let mut venues = VenueServiceClient::with_interceptor(
            grpc::channel(cluster.api(1))?,
            |mut request: Request<()>| {
                request.metadata_mut().insert("authorization", login.clone());
                Ok(request)
            },
        );
        // The trader has the account `main`, but not the lease `manual`.
        for (account, strategy, reason) in [
            ("sim", "mm", "ACCESS_DENIED"),
            ("main", "manual", "ACCESS_DENIED"),
            ("main", "invented", "UNKNOWN_NAME"),
        ] {
            let request =
                v1::RelayRequest { account: account.into(), strategy: strategy.into(), ..Default::default() };
            let refused = venues.relay(request).await.err().context("it was relayed")?;
            ensure!(grpc::reason(&refused).as_deref() == Some(reason), "{refused}");
        }
        let refused = venues.watch_balances(v1::WatchBalancesRequest { account: "sim".into() }).await.err();
        ensure!(refused.and_then(|status| grpc::reason(&status)).as_deref() == Some("ACCESS_DENIED"));
        Ok(())
    });
}
