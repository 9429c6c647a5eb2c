//! The problem of a member whose addresses in the member list are not those that it advertises.
//!
//! Sentinel, `LEASE.LEADER`, the command line and the peers use the list. The node reads its own addresses
//! from its config file. Its listening addresses are never compared: behind NAT they differ on purpose.

use wire::v1::{self, Problem};

use crate::problem::{Code, about};
use crate::survey::Survey;

/// Returns a problem for each member with such an address.
pub(crate) fn problems(survey: &Survey, view: &v1::Diagnosis) -> Vec<Problem> {
    let mut problems = Vec::new();
    for node in view.nodes.iter().filter(|node| !node.removed) {
        let Some((listed, advertised)) = node.member.as_ref().zip(advertised(survey, node)) else { continue };
        let differences = differences(listed, advertised);
        if differences.is_empty() {
            continue;
        }

        let flags = flags(differences.iter().map(|address| (address.listener, address.advertised)));
        problems.push(problem(listed, &differences, format!("tenure member update {} {flags}", listed.id)));
    }
    problems
}

/// Returns the problem of a new learner with an empty data directory, if the leader calls it at another peer
/// address than its own. `member update` cannot correct that, because it needs an answer of a member.
pub(crate) fn of_unreached_learner(listed: &v1::Member, advertised: &v1::Member) -> Option<Problem> {
    let differences = differences(listed, advertised);
    if listed.voter || differences.iter().all(|address| address.listener != "peer") {
        return None;
    }

    let next = format!(
        "tenure member remove {} --yes; tenure member add {}; then restart it with the new id as node.id",
        listed.id,
        flags(addresses(advertised))
    );
    Some(problem(listed, &differences, next))
}

/// Returns a member as it describes itself.
fn advertised<'a>(survey: &'a Survey, node: &'a v1::DiagnosedNode) -> Option<&'a v1::Member> {
    if let Some(status) = &node.status {
        return status.member.as_ref();
    }

    // A wrong API address hides the node from the command line, but not from the leader. The last report of
    // a node that is down may be outdated.
    let id = node.member.as_ref().filter(|_| node.up == Some(true))?.id;
    let mut reported = survey.leader()?.peer_reports.iter().filter_map(|report| report.member.as_ref());
    reported.find(|member| member.id == id)
}

/// The two addresses of one listener.
struct Difference<'a> {
    listener: &'static str,
    listed: &'a str,
    advertised: &'a str,
}

fn differences<'a>(listed: &'a v1::Member, advertised: &'a v1::Member) -> Vec<Difference<'a>> {
    let mut differences = Vec::new();
    for ((listener, listed), (_, advertised)) in addresses(listed).into_iter().zip(addresses(advertised)) {
        // A node need not have every listener. Host names ignore case.
        if !advertised.is_empty() && !listed.eq_ignore_ascii_case(advertised) {
            differences.push(Difference { listener, listed, advertised });
        }
    }
    differences
}

/// Returns the name of each listener, which is also that of its flag and its setting, with its address.
fn addresses(member: &v1::Member) -> [(&'static str, &str); 5] {
    [
        ("peer", member.peer.as_str()),
        ("api", member.api.as_str()),
        ("redis", member.redis.as_str()),
        ("sentinel", member.sentinel.as_str()),
        ("http", member.http.as_str()),
    ]
}

fn problem(member: &v1::Member, differences: &[Difference<'_>], next: String) -> Problem {
    let mut parts = Vec::new();
    for Difference { listener, listed, advertised } in differences {
        let listed = if listed.is_empty() { "none" } else { *listed };
        parts.push(format!("{listener} at {advertised}, but the member list has {listed}"));
    }

    let what = format!("{} serves {}", member.name, parts.join("; "));
    about(&member.name, Code::MemberAddressDiffers.warning(what, next))
}

/// Returns the flags that set these addresses.
fn flags<'a>(addresses: impl IntoIterator<Item = (&'static str, &'a str)>) -> String {
    let mut flags = Vec::new();
    for (listener, address) in addresses {
        // A shell takes the brackets of an IPv6 address for a pattern.
        let quote = if address.contains('[') { "'" } else { "" };
        flags.push(format!("--{listener} {quote}{address}{quote}"));
    }
    flags.join(" ")
}
