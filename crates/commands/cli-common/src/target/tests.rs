//! The precedence of flags, variables and contexts, as a table.

use clap::Parser;

use super::*;

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    flags: TargetFlags,
}

/// Each row: the selected context, the variables without `TENURE_`, the flags, and the result. That is the
/// context, the endpoints, the CA, the client certificate and the token.
#[rustfmt::skip]
const PRECEDENCE: &[(&str, &str, &str, &str)] = &[
    // A context applies only if it is named or selected.
    ("",        "",                     "",                                 "- dev - - -"),
    ("a",       "",                     "",                                 "a a1,a2 a.ca - a.token"),
    ("a",       "CONTEXT=b",            "",                                 "b b1 b.ca b.crt -"),
    ("b",       "CONTEXT=b",            "--context a",                      "a a1,a2 a.ca - a.token"),
    ("a",       "CONTEXT=none",         "",                                 "- dev - - -"),
    ("a",       "CONTEXT=b TOKEN",      "--context none",                   "- dev - - variable"),
    // Beside endpoints a selected context gives nothing, not even for its own nodes.
    ("a",       "",                     "--endpoints x",                    "- x - - -"),
    ("a",       "",                     "--endpoints a1",                   "- a1 - - -"),
    ("b",       "ENDPOINTS=x",          "",                                 "- x - - -"),
    ("a",       "ENDPOINTS=x TOKEN CA", "--endpoints y",                    "- y variable - variable"),
    // The login of a named context goes to other endpoints only if both are flags.
    ("",        "",                     "--context a --endpoints x",        "a x a.ca - a.token"),
    ("",        "CONTEXT=a",            "--endpoints a2",                   "a a2 a.ca - a.token"),
    ("",        "CONTEXT=a ENDPOINTS=a2", "",                               "a a2 a.ca - a.token"),
    ("",        "CONTEXT=a",            "--endpoints a2,x",                 "error: --endpoints has x"),
    ("",        "CONTEXT=a ENDPOINTS=x", "",                                "error: TENURE_ENDPOINTS has x"),
    // `--context` overrules stale variables.
    ("",        "ENDPOINTS=x",          "--context a",                      "a a1,a2 a.ca - a.token, ignored"),
    ("",        "TOKEN CA",             "--context a",                      "a a1,a2 a.ca - a.token, ignored"),
    ("",        "CERTIFICATE",          "--context b",                      "b b1 b.ca b.crt -, ignored"),
    ("",        "TOKEN CA",             "--context open",                   "open o1 - - variable"),
    ("",        "ENDPOINTS=x TOKEN",    "--context open",                   "open o1 - - -, ignored"),
    // Otherwise flags and variables replace the values of a context, and its login as a whole.
    ("",        "TOKEN",                "--context b --token-file t",       "b b1 b.ca - t, ignored"),
    ("",        "",                     "--context a --tls-certificate c",  "a a1,a2 a.ca c -"),
    ("",        "CA",                   "--context a --tls-authority c",    "a a1,a2 c - a.token"),
    ("a",       "TOKEN",                "",                                 "a a1,a2 a.ca - variable"),
    ("",        "CONTEXT=b TOKEN",      "",                                 "b b1 b.ca - variable"),
    ("a",       "CERTIFICATE CA",       "",                                 "a a1,a2 variable variable -"),
    ("",        "TOKEN CA",             "--token-file t --tls-authority c", "- dev c - t"),
    // A context that cannot be found never falls back to another cluster.
    ("a",       "",                     "--context typo",                   "error: there is no context"),
    ("a",       "ENDPOINTS=x",          "--context=",                       "error: there is no context"),
    ("gone",    "",                     "",                                 "error: there is no context"),
    ("damaged", "",                     "",                                 "error: damaged"),
    ("damaged", "ENDPOINTS=x",          "--context a",                      "error: damaged"),
    ("damaged", "ENDPOINTS=x",          "",                                 "- x - - -"),
    ("damaged", "",                     "--endpoints x",                    "- x - - -"),
    ("damaged", "",                     "--context none",                   "- dev - - -"),
];

const CONTEXTS: &str = r#"
    [contexts]
    a = { endpoints = ["a1", "a2"], tls_authority = "a.ca", token_file = "a.token" }
    b = { endpoints = ["b1"], tls_authority = "b.ca", tls_certificate = "b.crt", tls_key = "b.key" }
    open = { endpoints = ["o1"] }
"#;

#[test]
fn sources_follow_the_precedence() {
    for row @ (selected, variables, flags, expected) in PRECEDENCE {
        match (resolve(selected, variables, flags), expected.strip_prefix("error: ")) {
            (Err(failure), Some(cause)) => assert!(failure.message.contains(cause), "{row:?}: {failure}"),
            (result, _) => assert_eq!(describe(&result.unwrap()), *expected, "{row:?}"),
        }
    }
}

/// A child process uses no context itself. If one applies to its parent, it gets that context's endpoints and
/// CA as variables.
#[test]
fn child_gets_cluster_without_login() {
    let variables = |selected, flags| resolve(selected, "", flags).unwrap().variables_for_child();
    let set = |name, value: &str| (name, Some(value.to_owned()));

    assert_eq!(variables("a", "--endpoints x"), [set(CONTEXT, "none")]);
    assert_eq!(
        variables("a", ""),
        [set(CONTEXT, "none"), set(ENDPOINTS, "a1,a2"), set(TLS_AUTHORITY, "a.ca")]
    );
    assert_eq!(
        variables("a", "--context open"),
        [set(CONTEXT, "none"), set(ENDPOINTS, "o1"), (TLS_AUTHORITY, None)]
    );
}

#[test]
fn child_loses_overruled_login() {
    let variables = resolve("", "TOKEN", "--context a").unwrap().variables_for_child();
    assert!(variables.contains(&("TENURE_TOKEN", None)), "{variables:?}");
}

#[test]
fn hints_repeat_the_flags() {
    let line =
        Line::parse_from(["", "--endpoints", "[::1]:1,b:2", "--context", "a", "--token-file", "Ann's"]);
    assert_eq!(
        line.flags.for_hints().unwrap(),
        r"--context a --endpoints '[::1]:1,b:2' --token-file 'Ann'\''s'"
    );
}

/// Resolves a target from the first three columns of a row of `PRECEDENCE`. The selection `damaged` stands
/// for a file of contexts that cannot be read, and a file from a variable has the path `variable`.
fn resolve(selected: &str, variables: &str, flags: &str) -> Result<Target, Failure> {
    let value = |name: &str| variables.split(' ').find_map(|variable| variable.strip_prefix(name));
    let path = |name| value(name).map(|_| PathBuf::from("variable"));
    let variables = Variables {
        context: value("CONTEXT=").map(String::from),
        endpoints: value("ENDPOINTS=").map(|endpoint| vec![endpoint.to_owned()]),
        tls: TlsFlags { tls_authority: path("CA"), tls_certificate: path("CERTIFICATE"), tls_key: None },
        has_token: value("TOKEN").is_some(),
    };

    let read = || match selected {
        "damaged" => Err(Failure::usage("damaged".into())),
        "" => Ok(toml::from_str(CONTEXTS).unwrap()),
        name => Ok(Contexts { selected: Some(name.into()), ..toml::from_str(CONTEXTS).unwrap() }),
    };
    Line::parse_from([""].into_iter().chain(flags.split_whitespace())).flags.resolve_from(&variables, read)
}

/// Formats a target as the last column of `PRECEDENCE`. `-` is a missing value, and `dev` the default
/// endpoints.
fn describe(Target { context, endpoints, tls, token, ignored }: &Target) -> String {
    let context = context.as_deref().unwrap_or("-");
    let endpoints = if *endpoints == DEFAULT_ENDPOINTS { "dev".to_owned() } else { endpoints.join(",") };
    let [authority, certificate] = [&tls.tls_authority, &tls.tls_certificate]
        .map(|file| file.as_deref().map_or("-", |file| file.to_str().unwrap()));
    let token = match token {
        None => "-",
        Some(Token::Variables) => "variable",
        Some(Token::File(file)) => file.to_str().unwrap(),
    };
    let ignored = if ignored.is_empty() { "" } else { ", ignored" };
    format!("{context} {endpoints} {authority} {certificate} {token}{ignored}")
}
