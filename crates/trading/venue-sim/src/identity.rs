//! The accounts of the simulated exchange, with fixed API keys that are valid nowhere else.
//!
//! Each signed request is compared with them, and any other key is refused. The keys are public and the same
//! at each start, so that clients, tests and examples need no setup.

use std::sync::LazyLock;

use crate::limits::ACCOUNTS_MAX;

/// An account with its API keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    pub account: &'static str,
    /// The account number, as `GET /api/v3/account` returns it.
    pub uid: u64,
    /// The API key for HMAC-SHA-256 signatures with `secret`.
    pub api_key: &'static str,
    pub secret: &'static str,
    /// The API key for Ed25519 signatures with `ed25519_private_key`.
    pub ed25519_api_key: &'static str,
    /// The private key in PEM (PKCS#8), as a client reads it from a file.
    pub ed25519_private_key: &'static str,
    pub ed25519_public_key: [u8; 32],
}

/// Returns the first `count` accounts, at most [`ACCOUNTS_MAX`]: those of [`ACCOUNTS`], then `account3`,
/// `account4` and so on.
///
/// `account3` has the API key `account3HmacKey` with the secret `account3HmacSecret`, and
/// `account3Ed25519Key` with [`ED25519_PRIVATE_KEY`].
pub fn accounts(count: usize) -> Vec<Identity> {
    // An identity borrows its names for the life of the program, so they are built once.
    static NAMES: LazyLock<Vec<[String; 4]>> = LazyLock::new(|| {
        let names =
            |number| ["", "HmacKey", "HmacSecret", "Ed25519Key"].map(|end| format!("account{number}{end}"));
        (ACCOUNTS.len() + 1..=ACCOUNTS_MAX).map(names).collect()
    });

    let [first, last] = ACCOUNTS;
    let numbered =
        NAMES.iter().zip(last.uid + 1..).map(|([account, api_key, secret, ed25519_api_key], uid)| Identity {
            account,
            uid,
            api_key,
            secret,
            ed25519_api_key,
            ..first
        });
    ACCOUNTS.into_iter().chain(numbered).take(count).collect()
}

/// The default accounts. The first one is the default of the control API.
pub const ACCOUNTS: [Identity; 2] = [
    Identity {
        account: ACCOUNT,
        uid: 354_937_868,
        api_key: API_KEY,
        secret: SECRET,
        ed25519_api_key: ED25519_API_KEY,
        ed25519_private_key: ED25519_PRIVATE_KEY,
        ed25519_public_key: ED25519_PUBLIC_KEY,
    },
    Identity {
        account: "main",
        uid: 354_937_869,
        api_key: "mainHmacKey4B7Bj9yEoQ8pzhOWrWSZo2JcvTrgKrhONqAKceR6Ld2I7PkMbBWCE",
        secret: "mainHmacSecretLjBUVMblzJs5bAnmBuZyfSBUMylEpwJnFJpvaFsx0surUkeIzS",
        ed25519_api_key: "mainEd25519KeyFRYQJ1HyTqCg8IDZL7H5eYFfkeTjBOO3NegFV6fPfVngGb1JRL",
        ed25519_private_key: "-----BEGIN PRIVATE KEY-----\n\
            MC4CAQAwBQYDK2VwBCIEIC19rqGssCeedAU3cdKu5ikykv3KhNW3a9yJWf/aaQ+b\n\
            -----END PRIVATE KEY-----\n",
        ed25519_public_key: [
            0x65, 0x47, 0x8b, 0x33, 0x17, 0xf6, 0xc4, 0x35, 0x4f, 0x86, 0x46, 0x72, 0x3d, 0xec, 0x58, 0x6c,
            0x41, 0x29, 0xa9, 0xf1, 0xb2, 0x7c, 0xbd, 0x5f, 0xdb, 0x33, 0xc6, 0x2b, 0xfe, 0x09, 0xa9, 0xfe,
        ],
    },
];

/// An account for futures in hedge mode, which
/// [`Options::with_hedge_account`](crate::Options::with_hedge_account) adds.
pub const HEDGE: Identity = Identity {
    account: "hedge",
    uid: 354_937_867,
    api_key: "hedgeHmacKey",
    secret: "hedgeHmacSecret",
    ed25519_api_key: "hedgeEd25519Key",
    ..ACCOUNTS[0]
};

/// The name of the first account.
pub const ACCOUNT: &str = "sim";

/// An API key for HMAC-SHA-256 signatures with [`SECRET`].
pub const API_KEY: &str = "simHmacKeyu8jzPde0IgxLd6GncfBAepfJBd0Kh8oOOL8dKLzdocJ2isAjIhKtJ0";

/// The secret of [`API_KEY`].
pub const SECRET: &str = "simHmacSecretRlgLKOmxgJTeKdNnFRIBXuDL7DxtpYlSXpfKtHF4vUCsMehGAkW";

/// An API key for Ed25519 signatures with [`ED25519_PRIVATE_KEY`].
pub const ED25519_API_KEY: &str = "simEd25519Keyvj7FAc9QeWJKY40uvSwMFLZDe1f8rESQedUStPKR0CsTy4Qwb8D";

/// The private key of [`ED25519_API_KEY`], as a client reads it from a file (PKCS#8 in PEM).
pub const ED25519_PRIVATE_KEY: &str = "-----BEGIN PRIVATE KEY-----\n\
    MC4CAQAwBQYDK2VwBCIEIJZp5DR3P06nxfi+/NuLA6D96tF82wGPIIkbvsEsxF2P\n\
    -----END PRIVATE KEY-----\n";

/// The public key of [`ED25519_API_KEY`].
pub const ED25519_PUBLIC_KEY: [u8; 32] = [
    0x7d, 0x07, 0xcd, 0x83, 0x18, 0x9e, 0x34, 0xca, 0xb9, 0x0c, 0xe6, 0x2d, 0x79, 0x5f, 0x2b, 0x5a, 0xc3,
    0xfc, 0xa5, 0x32, 0xb2, 0xbc, 0xde, 0x1e, 0x6a, 0x66, 0x59, 0xd8, 0x6c, 0x83, 0x51, 0x6b,
];

/// The balances of each account on the first start.
pub const DEPOSITS: [(&str, i64); 3] = [("BTC", 100), ("ETH", 1_000), ("USDT", 10_000_000)];

/// The futures balances of each account on the first start.
pub const FUTURES_DEPOSITS: [(&str, i64); 1] = [("USDT", 1_000_000)];
