//! The TLS flags of the operator's commands and of `lease exec`, and the options of their client.
//!
//! The certificates and the access token are loaded before a command runs, so that a wrong file is reported
//! at once. Handshakes use the crate `tls`, as those of nodes do: its errors name the file and the setting to
//! correct.

use std::path::PathBuf;

use tenure_client::ConnectOptions;
use tls::Protocol;

use crate::failure::{Exit, Failure};

/// Heading of the options that every command has. Without one they would stand between those of the command.
pub const GLOBAL: &str = "Global options";

/// Flags that every command has.
#[derive(clap::Args, Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsFlags {
    /// Connect with TLS, and only to nodes whose certificate this CA has signed (PEM file). Default:
    /// TENURE_TLS_AUTHORITY.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "FILE")]
    pub tls_authority: Option<PathBuf>,
    /// Client certificate to present to the nodes (PEM file). Default: TENURE_TLS_CERTIFICATE.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "FILE")]
    pub tls_certificate: Option<PathBuf>,
    /// Private key of the client certificate (PEM file). Default: TENURE_TLS_KEY.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "FILE")]
    pub tls_key: Option<PathBuf>,
}

impl TlsFlags {
    /// Takes the files that are not set here from `other`.
    pub(crate) fn or(self, other: Self) -> Self {
        Self {
            tls_authority: self.tls_authority.or(other.tls_authority),
            tls_certificate: self.tls_certificate.or(other.tls_certificate),
            tls_key: self.tls_key.or(other.tls_key),
        }
    }

    /// Whether a client certificate or its key is set.
    pub(crate) fn has_login(&self) -> bool {
        self.tls_certificate.is_some() || self.tls_key.is_some()
    }

    /// Reads the certificates, and adds them to the options.
    pub fn secure(&self, options: ConnectOptions) -> Result<ConnectOptions, Failure> {
        let Some(client) = self.client()? else { return Ok(options) };
        Ok(options.with_connector(move |address| {
            let client = client.clone();
            async move { client.connect(Protocol::Grpc, &address).await }
        }))
    }

    /// Reads the certificates. Returns none for connections without TLS.
    pub fn client(&self) -> Result<Option<tls::Client>, Failure> {
        let identity = match (&self.tls_certificate, &self.tls_key) {
            (Some(certificate), Some(key)) => Some((certificate.as_path(), key.as_path())),
            (None, None) => None,
            _ => return Err(Failure::usage("--tls-certificate and --tls-key need each other".into())),
        };

        // The CA switches TLS on. Without it a client certificate would be ignored silently.
        let Some(authority) = &self.tls_authority else {
            return match identity {
                Some(_) => Err(Failure::usage("--tls-certificate needs --tls-authority".into())),
                None => Ok(None),
            };
        };

        let client = tls::Client::load(authority, identity).map_err(|error| {
            let message = format!("{:#}", anyhow::Error::from(error));
            Failure::new(Exit::Usage, "CERTIFICATE", message, "tenure cert status FILE")
        })?;
        Ok(Some(client))
    }
}
