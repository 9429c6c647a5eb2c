//! The loopback ports of a local cluster: counted from a base port, or chosen by the kernel.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;

use node::config::Listener;
use tokio::net::TcpSocket;

pub struct Ports {
    /// The ports of each node, in the order of [`Listener::ALL`].
    nodes: Vec<[u16; 5]>,
    /// The exchange's ports for clients and for control.
    exchange: Option<[u16; 2]>,
    /// Sockets that are bound and do not listen. The kernel gives their ports to no other program, also while
    /// a node is down.
    _reserved: Vec<TcpSocket>,
}

impl Ports {
    /// Returns the ports of `tenure dev`: node 1 from `base` + 101, node 2 from `base` + 201, the exchange
    /// from `base` + 900.
    pub fn from_base(base: u16, nodes: u16) -> Ports {
        let offset = |listener| match listener {
            Listener::Api => 1,
            Listener::Peer => 2,
            Listener::Sentinel => 69,
            Listener::Redis => 79,
            Listener::Http => 80,
        };
        let nodes = (1..=nodes).map(|id| Listener::ALL.map(|listener| base + 100 * id + offset(listener)));
        Ports { nodes: nodes.collect(), exchange: Some([base + 900, base + 901]), _reserved: Vec::new() }
    }

    /// Returns free ports, also for an exchange. They stay reserved until the value is dropped.
    pub fn free(nodes: u16) -> io::Result<Ports> {
        let mut reserved = Vec::new();
        let mut nodes: Vec<[u16; 5]> = vec![[0; 5]; nodes.into()];
        let mut exchange: [u16; 2] = [0; 2];

        for port in nodes.as_flattened_mut().iter_mut().chain(&mut exchange) {
            let socket = TcpSocket::new_v4()?;
            // A child sets the same option, and so can listen on the port.
            socket.set_reuseaddr(true)?;
            socket.bind(loopback(0))?;
            *port = socket.local_addr()?.port();
            reserved.push(socket);
        }
        Ok(Ports { nodes, exchange: Some(exchange), _reserved: reserved })
    }

    /// Returns the same ports for a cluster that has no exchange.
    pub fn without_exchange(self) -> Ports {
        Ports { exchange: None, ..self }
    }

    pub fn ids(&self) -> RangeInclusive<u16> {
        1..=self.nodes.len() as u16
    }

    pub fn node(&self, id: u16, listener: Listener) -> SocketAddr {
        let index =
            Listener::ALL.iter().position(|known| *known == listener).expect("the list has all listeners");
        loopback(self.nodes[usize::from(id - 1)][index])
    }

    /// Returns the exchange's addresses for clients and for control.
    pub fn exchange(&self) -> Option<[SocketAddr; 2]> {
        self.exchange.map(|ports| ports.map(loopback))
    }

    /// Returns the gRPC addresses of the nodes.
    pub fn endpoints(&self) -> Vec<String> {
        self.ids().map(|id| self.node(id, Listener::Api).to_string()).collect()
    }
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}
