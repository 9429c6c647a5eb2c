//! The problems that the nodes find in their checks of themselves: faults that do no harm until the next
//! restart or election, such as a wrong certificate, or a peer to which no new connection can be opened. The
//! API calls them `latent_faults`.

use std::collections::BTreeSet;

use wire::v1::{self, LatentFaultKind, Problem};

use crate::problem::{Code, about};
use crate::survey::{Survey, name};

/// Returns the faults in an answer, without the failed connections that a stopped peer explains.
pub(crate) fn confirmed(survey: &Survey, answer: &v1::StatusResponse) -> Vec<v1::LatentFault> {
    answer.latent_faults.iter().filter(|fault| is_confirmed(survey, fault)).cloned().collect()
}

/// Returns whether a fault is real. A connection that failed only because its peer was not running is none.
fn is_confirmed(survey: &Survey, fault: &v1::LatentFault) -> bool {
    // A refused TLS handshake always counts: the same certificate can keep that peer from answering the
    // survey.
    if fault.tls {
        return true;
    }
    // A fault without a peer concerns the node's own certificates or files.
    let Some(peer) = fault.peer else { return true };

    // Any other failed connection counts only if the peer answers, and already ran at the time of the check.
    let peer_status = survey.answer_of(peer).and_then(|answer| answer.node.as_ref());
    peer_status.is_some_and(|status| status.uptime_ms > fault.age_ms)
}

/// Returns the ids of a set of voters without which all others can connect to each other.
pub(crate) fn unconnected(voters: &[&v1::DiagnosedNode]) -> BTreeSet<u64> {
    // Each link is the id of a voter, and that of the voter to which it cannot connect.
    let mut broken_links = Vec::new();
    for node in voters {
        for peer in node.latent_faults.iter().filter_map(|fault| fault.peer) {
            if voters.iter().any(|voter| id_of(voter) == peer) {
                broken_links.push((id_of(node), peer));
            }
        }
    }

    // One end of each broken link is left out: the end with more broken links, or the higher id among equals.
    let broken_at = |node: u64| broken_links.iter().filter(|(from, to)| *from == node || *to == node).count();
    let mut unconnected = BTreeSet::new();
    for &(from, to) in &broken_links {
        unconnected.insert(std::cmp::max_by_key(from, to, |&node| (broken_at(node), node)));
    }
    unconnected
}

fn id_of(node: &v1::DiagnosedNode) -> u64 {
    node.member.as_ref().map_or(0, |member| member.id)
}

/// Returns one problem for each fault of a member.
pub(crate) fn problems(view: &v1::Diagnosis) -> Vec<Problem> {
    let mut problems = Vec::new();
    for node in view.nodes.iter().filter(|node| !node.removed) {
        for fault in &node.latent_faults {
            problems.push(about(name(node), problem(name(node), fault)));
        }
    }
    problems
}

/// Converts a fault of the node with this name into its problem.
fn problem(node: &str, fault: &v1::LatentFault) -> Problem {
    let v1::LatentFault { what, peer, .. } = fault;
    match (fault.kind(), peer) {
        (LatentFaultKind::Certificate, _) => Code::CertificateUnusable.warning(
            format!("a certificate of {node} is wrong: {what}"),
            "correct it before a restart: tenure cert reload",
        ),
        (_, Some(peer)) => Code::PeerConnectionFailed.warning(
            format!("{node} cannot open a new connection to node {peer} at {what}"),
            "check the certificates of both, and the firewall; do not restart a node until it is fixed",
        ),
        _ => Code::RestartUnsafe.warning(
            format!("a restart of {node} is unsafe: {what}"),
            "tenure node check FILE, on that machine",
        ),
    }
}
