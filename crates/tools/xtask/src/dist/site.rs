//! The machines of a desk in a network of their own: the operator's, which the documents call `desk`, and
//! those of the nodes.
//!
//! They have the addresses of the manual's examples, and what a reader brings along: the package, SSH, an API
//! key, the URL of a receiver, and a bot. Invariant: the network has no route out. The names of Binance's
//! test network lead to a simulated exchange on the operator's machine, so the commands of the manual run as
//! they are printed.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use serde_json::Value;

use super::machine::Machine;
use super::manual::Step;

pub(super) const NODES: [&str; 3] = ["node1", "node2", "node3"];

const DESK_ADDRESS: &str = "10.0.0.100";

const EXCHANGE_HOSTS: [&str; 2] = ["testnet.binance.vision", "ws-api.testnet.binance.vision"];

/// Secret part of the receiver's URL.
pub(super) const WEBHOOK_SECRET: &str = "T0000/B0000/secret-of-the-webhook";

/// File of the operator's machine with one line for each notification.
pub(super) const RECEIVED: &str = "/srv/outside/received";

pub(super) struct Site {
    pub(super) desk: Machine,
    /// The other machines by their addresses.
    others: BTreeMap<String, Machine>,
    /// File name of the package, which is in root's home on the operator's machine.
    pub(super) package: String,
}

impl Site {
    /// Boots the operator's machine and three empty ones.
    pub(super) fn boot(package: &Path) -> Result<Self> {
        let name = package.file_name().context("the package is a file")?.to_string_lossy().into_owned();
        let desk = Machine::boot("desk")?;
        desk.make_switch(DESK_ADDRESS)?;
        desk.copy(package, &name)?;
        desk.run("ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519")?;
        desk.write(
            "/etc/ssh/ssh_config.d/new-hosts.conf",
            "StrictHostKeyChecking accept-new\nLogLevel ERROR\n",
        )?;

        let mut site = Self { desk, others: BTreeMap::new(), package: name };
        site.start_outside()?;
        for (name, number) in NODES.into_iter().zip(1..) {
            site.add(name, &format!("10.0.0.{number}"))?;
        }
        Ok(site)
    }

    /// Starts the world outside the cluster on the operator's machine: the exchange, with a certificate for
    /// Binance's names, and the receiver of notifications. Writes the operator's files for them.
    fn start_outside(&self) -> Result<()> {
        let names = EXCHANGE_HOSTS.map(|host| format!("DNS:{host}")).join(",");
        let certify = "openssl req -x509 -newkey ed25519 -noenc -days 7";
        self.desk.run("mkdir /srv/outside")?;
        self.desk.write("/srv/outside/outside.py", include_str!("outside.py"))?;
        self.desk.write(RECEIVED, "")?;
        self.desk.run(&format!(
            "dpkg-deb --fsys-tarfile {} | tar --extract --directory=/srv/outside ./usr/bin/tenure
             cd /srv/outside
             {certify} -subj /CN=outside -keyout outside.key -out outside.crt
             {certify} -subj /CN=exchange -keyout exchange.key -out exchange.crt -CA outside.crt -CAkey outside.key \
                 -addext subjectAltName={names} -addext basicConstraints=CA:false
             systemd-run --unit=exchange usr/bin/tenure venue-sim --test-network
             systemd-run --unit=outside --same-dir python3 outside.py",
            self.package
        ))?;
        self.redirect_exchange(&self.desk)?;

        let ping = format!("https://{}/api/v3/ping", EXCHANGE_HOSTS[0]);
        self.desk.wait(&get_command(&ping), "{}")?;
        self.desk.write("slack.url", &format!("http://{DESK_ADDRESS}:8000/{WEBHOOK_SECRET}\n"))?;
        self.desk.write("binance.key", &self.api_key("main")?)
    }

    /// Makes a machine find and trust the simulated exchange.
    fn redirect_exchange(&self, machine: &Machine) -> Result<()> {
        let authority = self.desk.run("cat /srv/outside/outside.crt")?;
        machine.write("/usr/local/share/ca-certificates/outside.crt", &authority)?;
        machine.run(&format!(
            "echo {DESK_ADDRESS} {} >> /etc/hosts
             cat /usr/local/share/ca-certificates/outside.crt >> /etc/ssl/certs/ca-certificates.crt",
            EXCHANGE_HOSTS.join(" ")
        ))?;
        Ok(())
    }

    /// Boots an empty machine that the operator reaches by SSH.
    pub(super) fn add(&mut self, name: &str, address: &str) -> Result<()> {
        let machine = Machine::boot(name)?;
        machine.plug_into(&self.desk, address)?;
        machine.run("mkdir --parents --mode=700 .ssh")?;
        machine.write(".ssh/authorized_keys", &self.desk.run("cat .ssh/id_ed25519.pub")?)?;
        machine.write("/opt/grid.py", include_str!("grid.py"))?;
        self.redirect_exchange(&machine)?;
        self.others.insert(address.to_owned(), machine);
        Ok(())
    }

    /// Ends a machine at once, with all its files.
    pub(super) fn destroy(&mut self, name: &str) {
        self.others.retain(|_, machine| machine.name != name);
    }

    /// Runs a line of the manual once, on the machine that its prompt names.
    pub(super) fn follow(&self, step: &Step) -> Result<()> {
        self.machine(&step.host)?.run(&step.command).map(drop)
    }

    pub(super) fn machine(&self, name: &str) -> Result<&Machine> {
        self.machines()
            .find(|machine| machine.name == name)
            .with_context(|| format!("there is no machine {name}"))
    }

    /// Returns the machine of an address, which can have a port.
    pub(super) fn machine_at(&self, address: &str) -> Result<&Machine> {
        let host = address.split(':').next().unwrap_or_default();
        self.others.get(host).with_context(|| format!("no machine has the address {address}"))
    }

    pub(super) fn machines(&self) -> impl Iterator<Item = &Machine> {
        std::iter::once(&self.desk).chain(self.others.values())
    }

    /// Returns the key file of an account at the exchange: its API key and its secret.
    pub(super) fn api_key(&self, account: &str) -> Result<String> {
        let identity = self.exchange("identity")?;
        let mut accounts = identity["accounts"].as_array().into_iter().flatten();
        let found = accounts.find(|found| found["account"] == account).context("no such account")?;
        let line = |field: &str| found[field].as_str().unwrap_or_default();
        Ok(format!("{}\n{}\n", line("api_key"), line("secret")))
    }

    /// Returns a document of the exchange's control port, such as `ledger`.
    pub(super) fn exchange(&self, document: &str) -> Result<Value> {
        self.desk.json(&get_command(&format!("http://127.0.0.1:7901/{document}")))
    }
}

/// Returns a command that prints the document at a URL. The machines have no curl.
fn get_command(url: &str) -> String {
    format!(
        "python3 -c 'import sys, urllib.request as web; print(web.urlopen(sys.argv[1]).read().decode())' {url}"
    )
}
