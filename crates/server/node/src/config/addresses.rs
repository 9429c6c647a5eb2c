//! Checks the addresses of a node: no port twice, none open to the network without a password, and none
//! advertised that others cannot connect to.
//!
//! `config/mod.rs` calls it whenever it loads a file. The first wrong address is returned as an error with
//! the name of its setting, and the node does not start.

use std::net::IpAddr;

use tls::Mode;

use super::{ClientCertificates, Config, Listener, host_ip};

/// Returns the default address of the Sentinel: the host of the Redis listener, with the Sentinel's port.
pub(super) fn default_sentinel_address(redis: &str) -> String {
    let host = redis.rsplit_once(':').map_or(redis, |(host, _)| host);
    format!("{host}:{}", Listener::Sentinel.default_port())
}

impl Config {
    /// Returns the first wrong address as an error.
    pub(super) fn check_addresses(&self) -> Result<(), String> {
        // Name, IP address and port of each listener so far.
        let mut taken = Vec::new();
        for listener in Listener::ALL {
            let listen = self.listen(listener);
            let name = listener.name();
            let port = port(&listen).ok_or_else(|| format!("listen.{name}: {listen:?} is not HOST:PORT"))?;
            let advertise = self.advertise(listener);
            if self::port(&advertise).is_none() {
                return Err(format!("advertise.{name}: {advertise:?} is not HOST:PORT"));
            }

            // `check_hosts` reports an unknown host.
            let Some(ip) = host_ip(&listen) else { continue };

            // A listener on 0.0.0.0 or [::] takes its port on every address.
            let collides = |(_, other_ip, other_port): &&(&str, IpAddr, u16)| {
                port == *other_port && (ip == *other_ip || ip.is_unspecified() || other_ip.is_unspecified())
            };
            if let Some((other, ..)) = taken.iter().find(collides) {
                return Err(format!(
                    "listen.{name} = {listen:?} is the port of listen.{other}; give each listener its own port"
                ));
            }
            taken.push((name, ip, port));

            // Without a setting of its own, a listener on 0.0.0.0 would advertise that address.
            let advertised = host_ip(&advertise);
            if advertised.is_some_and(|ip| ip.is_unspecified()) {
                return Err(format!(
                    "advertise.{} would be {advertise:?}, which is not an address to connect to; set it to this machine's address",
                    listener.name()
                ));
            }

            if !ip.is_loopback() && !self.node.insecure {
                self.check_guard(listener).map_err(|guard| {
                    format!(
                        "listen.{name} = {listen:?} is open to the network without {guard}; listen on 127.0.0.1, or set \
                         node.insecure = true on a network that nobody else is on"
                    )
                })?;
            }
        }
        self.check_sentinel_address()
    }

    /// Fails if Redis is advertised to the network and the Sentinel on loopback, unless `advertise.sentinel`
    /// asks for that.
    fn check_sentinel_address(&self) -> Result<(), String> {
        let is_loopback = |address: &str| host_ip(address).is_some_and(|ip| ip.is_loopback());
        let sentinel = self.advertise(Listener::Sentinel);
        let redis = self.advertise(Listener::Redis);
        if self.advertise.sentinel.is_none() && is_loopback(&sentinel) && !is_loopback(&redis) {
            return Err(format!(
                "advertise.sentinel would be {sentinel:?}, which clients of {redis:?} on other machines cannot reach; listen \
                 where listen.redis does, or set advertise.sentinel"
            ));
        }
        Ok(())
    }

    /// Returns the missing setting as an error if anybody on the network could use this listener.
    fn check_guard(&self, listener: Listener) -> Result<(), &'static str> {
        let is_encrypted = self.tls.mode(listener) == Mode::Required;
        let needs_certificate = is_encrypted && self.tls.client_certificates == ClientCertificates::Required;
        let (is_guarded, guard) = match listener {
            Listener::Redis => {
                (self.redis.password_file.is_some() || needs_certificate, "redis.password_file")
            }
            Listener::Sentinel => {
                (self.sentinel.password_file.is_some() || needs_certificate, "sentinel.password_file")
            }
            Listener::Api | Listener::Peer | Listener::Http => {
                (is_encrypted, "TLS: see `tenure cert init`, and [tls] in the annotated config file")
            }
        };
        if is_guarded { Ok(()) } else { Err(guard) }
    }

    /// Checks that the hosts of all listeners resolve on this machine.
    pub(super) fn check_hosts(&self) -> Result<(), String> {
        for listener in Listener::ALL {
            let listen = self.listen(listener);
            if host_ip(&listen).is_none() {
                let name = listener.name();
                return Err(format!(
                    "listen.{name}: the host of {listen:?} does not resolve on this machine"
                ));
            }
        }
        Ok(())
    }
}

/// Returns the port of HOST:PORT.
fn port(address: &str) -> Option<u16> {
    let (host, port) = address.rsplit_once(':')?;
    port.parse().ok().filter(|port| !host.is_empty() && *port > 0)
}
