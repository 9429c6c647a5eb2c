//! Checks the addresses that an operator gives a member.

use std::net::IpAddr;

use tonic::Status;
use wire::v1;

use crate::refusal::Reason;

/// Refuses an address to which nobody can connect. An empty one is left to the caller.
pub(super) fn check(v1::Member { peer, api, redis, sentinel, http, .. }: &v1::Member) -> Result<(), Status> {
    let addresses = [("peer", peer), ("api", api), ("redis", redis), ("sentinel", sentinel), ("http", http)];
    match addresses.into_iter().find(|(_, address)| is_unreachable(address)) {
        Some((field, address)) => Err(Reason::Invalid.status(format!(
            "member.{field}: nobody can connect to {address}; pass the host and the port that the node advertises"
        ))),
        None => Ok(()),
    }
}

fn is_unreachable(address: &str) -> bool {
    let Some((host, port)) = address.rsplit_once(':') else { return false };
    let is_any_host = host.trim_matches(['[', ']']).parse().is_ok_and(|host: IpAddr| host.is_unspecified());
    is_any_host || host.is_empty() || port.parse::<u16>().is_ok_and(|port| port == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listen_addresses_are_refused() {
        let is_refused =
            |redis: &str| check(&v1::Member { redis: redis.into(), ..Default::default() }).is_err();
        assert_eq!(["0.0.0.0:6379", "[::]:6379", ":6379", "node4:0"].map(is_refused), [true; 4]);
        assert_eq!(["10.0.0.4:6379", "[::1]:6379", "node4:6379", ""].map(is_refused), [false; 4]);
    }
}
