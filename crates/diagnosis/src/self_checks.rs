//! The problems that do no harm until the next restart or election, as the nodes find them by themselves.

use std::collections::BTreeSet;

use wire::v1::{self, LatentFaultKind, Problem};

use crate::name;
use crate::problem::Code;
use crate::survey::Survey;

/// Returns the faults in an answer, without failed connections to members that do not answer, or did not run yet at the time. A
/// refused handshake always counts: the same certificate can keep that member from answering here.
pub(crate) fn confirmed(survey: &Survey, answer: &v1::StatusResponse) -> Vec<v1::LatentFault> {
    let uptime_ms = |peer| Some(survey.answer_of(peer)?.node.as_ref()?.uptime_ms);
    let is_confirmed =
        |it: &&v1::LatentFault| it.tls || it.peer.is_none_or(|peer| uptime_ms(peer) > Some(it.age_ms));
    answer.latent_faults.iter().filter(is_confirmed).cloned().collect()
}

/// Returns a set of voters without which all others can connect to each other.
pub(crate) fn unconnected(voters: &[&v1::DiagnosedNode]) -> BTreeSet<u64> {
    let id = |node: &v1::DiagnosedNode| node.member.as_ref().map_or(0, |member| member.id);
    let is_voter = |peer: &u64| voters.iter().any(|voter| id(voter) == *peer);
    let links = voters.iter().flat_map(|node| {
        node.latent_faults.iter().filter_map(|it| it.peer).filter(is_voter).map(|peer| (id(node), peer))
    });
    let links: Vec<(u64, u64)> = links.collect();
    let count = |node: &u64| links.iter().filter(|(from, to)| from == node || to == node).count();
    links.iter().map(|(from, to)| std::cmp::max_by_key(*from, *to, |node| (count(node), *node))).collect()
}

pub(crate) fn problems(view: &v1::Diagnosis) -> Vec<Problem> {
    let members = view.nodes.iter().filter(|node| !node.removed);
    members.flat_map(|node| node.latent_faults.iter().map(|fault| problem(name(node), fault))).collect()
}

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
