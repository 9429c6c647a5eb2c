//! The API key with which the bot signs its requests, and the check of those requests, with Binance's rules
//! and errors.
//!
//! The key is random, new at each grant of the lease, and valid only at this port. It is never a key of the
//! exchange.

use hmac::{Hmac, KeyInit, Mac};
use rand::distr::{Alphanumeric, SampleString};
use rust_decimal::prelude::ToPrimitive;
use sha2::Sha256;

use crate::limits::{AHEAD_MS_MAX, KEY_CHARS, WINDOW_MS_DEFAULT, WINDOW_MS_MAX};
use crate::params::Params;
use crate::refusal::Refusal;

pub(crate) struct Key {
    pub(crate) api_key: String,
    pub(crate) secret: String,
    /// The name of the user data stream among the market streams.
    pub(crate) listen_key: String,
    pub(crate) created_ms: i64,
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
            created_ms: crate::now_ms(),
        }
    }

    /// Checks that the request names this port's API key. A session that has logged on has shown it already.
    pub(crate) fn check_api_key(&self, proof: &Proof<'_>) -> Result<(), Refusal> {
        match proof {
            Proof::Signature { api_key: None, .. } => {
                Err(Refusal::new(-2014, "API-key format invalid.").with_status(401))
            }
            Proof::Signature { api_key: Some(named), .. } if *named != self.api_key => {
                Err(Refusal::unknown_api_key())
            }
            _ => Ok(()),
        }
    }

    /// Checks the API key, the timestamp and the signature of a request. Returns the milliseconds that are
    /// left of its `recvWindow`.
    pub(crate) fn check(&self, proof: &Proof<'_>, params: &Params, now_ms: i64) -> Result<u64, Refusal> {
        self.check_api_key(proof)?;
        let left_ms = window_left_ms(params, now_ms)?;

        if let Proof::Signature { payload, .. } = proof
            && !self.has_signed(payload, params.required("signature")?)
        {
            return Err(Refusal::new(-1022, "Signature for this request is not valid."));
        }
        Ok(left_ms)
    }

    /// Whether `signature` is the HMAC-SHA256 of `payload` under the secret, in hexadecimal.
    fn has_signed(&self, payload: &str, signature: &str) -> bool {
        let Ok(signature) = hex::decode(signature) else { return false };
        let mac =
            Hmac::<Sha256>::new_from_slice(self.secret.as_bytes()).expect("HMAC takes keys of any length");
        mac.chain_update(payload).verify_slice(&signature).is_ok()
    }
}

/// Returns the time that is left of a request's `recvWindow`: the period after its `timestamp` in which it is
/// valid.
fn window_left_ms(params: &Params, now_ms: i64) -> Result<u64, Refusal> {
    let timestamp_ms = params.time_ms("timestamp")?.ok_or_else(|| Refusal::missing("timestamp"))?;

    let window_ms = match params.amount("recvWindow")? {
        Some(window) => window.to_i64(),
        None => Some(WINDOW_MS_DEFAULT),
    };
    let Some(window_ms @ ..=WINDOW_MS_MAX) = window_ms else {
        let msg = format!("'recvWindow' contains unexpected value. Cannot be greater than {WINDOW_MS_MAX}.");
        return Err(Refusal::new(-1102, msg));
    };

    if timestamp_ms >= now_ms + AHEAD_MS_MAX {
        return Err(Refusal::new(-1021, "Timestamp for this request was 1000ms ahead of the server's time."));
    }

    // The rest is negative once the window has ended.
    u64::try_from(timestamp_ms + window_ms - now_ms)
        .map_err(|_| Refusal::new(-1021, "Timestamp for this request is outside of the recvWindow."))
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

    /// The port's time is 100,000 ms. The default window is 5 s, the longest 60 s, and a timestamp must be
    /// less than 1 s ahead. -1021 is Binance's code for a wrong timestamp, and -1102 for a wrong parameter.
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

    /// A parser of numbers would read `+b` as the byte `0b`.
    #[test]
    fn signature_with_a_sign_is_invalid() {
        let key = Key { secret: "secret".into(), ..Key::random() };
        let signature = "0b2bfdfb273b914212a5b9e0fb2cfc829c87d30538514e2c0f190eddc086cfd9";

        assert!(key.has_signed("timestamp=186", signature));
        assert!(!key.has_signed("timestamp=186", &signature.replacen('0', "+", 1)));
    }
}
