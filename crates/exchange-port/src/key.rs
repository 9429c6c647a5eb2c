//! The API key of one grant, and the check of signed requests. The key is random, and valid only at this port.

use hmac::{Hmac, KeyInit, Mac};
use rand::distr::{Alphanumeric, SampleString};
use rust_decimal::prelude::ToPrimitive;
use sha2::Sha256;

use crate::limits::{AHEAD_MS_MAX, WINDOW_MS_DEFAULT, WINDOW_MS_MAX};
use crate::params::Params;
use crate::refusal::Refusal;

/// Characters of an API key, a secret and a listen key, as at Binance.
const KEY_CHARS: usize = 64;

pub(crate) struct Key {
    pub(crate) api_key: String,
    pub(crate) secret: String,
    /// The name of the user data stream among the market streams.
    pub(crate) listen_key: String,
}

/// The proof that a request is the bot's.
pub(crate) enum Proof<'a> {
    /// The API key that the request names, and the text that its signature must cover.
    Signature { api_key: Option<&'a str>, payload: String },
    /// The WebSocket session has logged on.
    Logon,
}

impl Key {
    pub(crate) fn random() -> Self {
        Self {
            api_key: random_text(KEY_CHARS),
            secret: random_text(KEY_CHARS),
            listen_key: random_text(KEY_CHARS),
        }
    }

    pub(crate) fn check_api_key(&self, proof: &Proof<'_>) -> Result<(), Refusal> {
        match proof {
            Proof::Signature { api_key: None, .. } => {
                Err(Refusal::new(-2014, "API-key format invalid.").with_status(401))
            }
            Proof::Signature { api_key: Some(other), .. } if *other != self.api_key => {
                Err(Refusal::unknown_api_key())
            }
            _ => Ok(()),
        }
    }

    /// Checks a signed request. Returns the milliseconds that are left of its `recvWindow`.
    pub(crate) fn check(&self, proof: &Proof<'_>, params: &Params, now_ms: i64) -> Result<u64, Refusal> {
        self.check_api_key(proof)?;
        let timestamp_ms = params.time_ms("timestamp")?.ok_or_else(|| Refusal::missing("timestamp"))?;
        let window_ms =
            params.amount("recvWindow")?.map_or(Some(WINDOW_MS_DEFAULT), |window| window.to_i64());
        let Some(window_ms @ ..=WINDOW_MS_MAX) = window_ms else {
            let msg =
                format!("'recvWindow' contains unexpected value. Cannot be greater than {WINDOW_MS_MAX}.");
            return Err(Refusal::new(-1102, msg));
        };
        if timestamp_ms >= now_ms + AHEAD_MS_MAX {
            return Err(Refusal::new(
                -1021,
                "Timestamp for this request was 1000ms ahead of the server's time.",
            ));
        }
        let left_ms = u64::try_from(timestamp_ms + window_ms - now_ms)
            .map_err(|_| Refusal::new(-1021, "Timestamp for this request is outside of the recvWindow."))?;
        match proof {
            Proof::Signature { payload, .. } if !self.has_signed(payload, params.required("signature")?) => {
                Err(Refusal::new(-1022, "Signature for this request is not valid."))
            }
            _ => Ok(left_ms),
        }
    }

    fn has_signed(&self, payload: &str, signature: &str) -> bool {
        let byte = |at| u8::from_str_radix(signature.get(at..at + 2)?, 16).ok();
        let bytes: Option<Vec<u8>> = (0..signature.len()).step_by(2).map(byte).collect();
        let mac =
            Hmac::<Sha256>::new_from_slice(self.secret.as_bytes()).expect("HMAC takes keys of any length");
        bytes.is_some_and(|bytes| mac.chain_update(payload).verify_slice(&bytes).is_ok())
    }
}

/// Returns a client order id for a request that names none.
pub(crate) fn random_order_id() -> String {
    random_text(22)
}

fn random_text(chars: usize) -> String {
    Alphanumeric.sample_string(&mut rand::rng(), chars)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_is_checked_at_its_limits() {
        let left = |query: &str| {
            let params = Params::of_rest(query, "").unwrap();
            Key::random().check(&Proof::Logon, &params, 100_000).map_err(|refusal| refusal.code)
        };
        assert_eq!((left("timestamp=95000"), left("timestamp=94999")), (Ok(0), Err(-1021)));
        assert_eq!((left("timestamp=100999"), left("timestamp=101000")), (Ok(5_999), Err(-1021)));
        assert_eq!(left("timestamp=40000&recvWindow=60000"), Ok(0));
        assert_eq!(left("timestamp=100000&recvWindow=60001"), Err(-1102));
        assert_eq!(left("timestamp=9223372036854775807"), Err(-1021));
    }
}
