//! Names and hosts that the operator chooses. They become names of files, units and certificates, so few
//! characters are allowed.

use std::net::IpAddr;

use cli_common::failure::Failure;

/// Longest name. It is the limit of a context's name.
pub const NAME_BYTES_MAX: usize = 64;

/// Longest host name that DNS allows.
const HOST_BYTES_MAX: usize = 253;

/// Checks a name. `what` begins the message, such as "the cluster's name".
pub fn check(what: &str, name: &str) -> Result<(), Failure> {
    let begins_well = name.starts_with(|first: char| first.is_ascii_alphanumeric());
    let is_plain = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
    if begins_well && is_plain && name.len() <= NAME_BYTES_MAX {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "{what} is {name:?}; it must have 1 to {NAME_BYTES_MAX} letters, digits and \"._-\", and begin with a letter or a digit"
    )))
}

/// Parses an IP address or a host name, and returns its usual spelling, without the brackets of IPv6.
pub fn parse_host(text: &str) -> Result<String, String> {
    let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    if let Ok(address) = bare.parse::<IpAddr>() {
        return Ok(address.to_string());
    }

    if text.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()) {
        return Err(format!("{text:?} has a port; pass only the host. `setup create --port` sets ports"));
    }

    let is_label = |label: &str| {
        label.starts_with(|first: char| first.is_ascii_alphanumeric())
            && label.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '-')
    };

    // A last label of digits is a mistyped IP address.
    let ends_with_number =
        text.rsplit('.').next().is_some_and(|last| last.bytes().all(|byte| byte.is_ascii_digit()));
    if text.len() > HOST_BYTES_MAX || !text.split('.').all(is_label) || ends_with_number {
        return Err(format!("{text:?} is neither an IP address nor a host name"));
    }
    Ok(text.to_ascii_lowercase())
}

/// Returns the host as it stands before a port: an IPv6 address in brackets.
pub fn bracketed(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_limited() {
        assert!(check("it", &"a".repeat(NAME_BYTES_MAX)).is_ok());
        assert!(check("it", "Desk-1.eu_west").is_ok());
        for wrong in ["", "-a", ".a", "a b", "a/b", "ä", "a%i", &"a".repeat(NAME_BYTES_MAX + 1)] {
            assert!(check("it", wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn host_gets_usual_spelling() {
        for (text, host) in [("[FD00::0:1]", "fd00::1"), ("fd00::1", "fd00::1"), ("N1.Example", "n1.example")]
        {
            assert_eq!(parse_host(text).as_deref(), Ok(host));
        }
        let longest = "a".repeat(HOST_BYTES_MAX);
        assert!(parse_host(&longest).is_ok());
        for wrong in ["", "10.0.0", "10.0.0.300", "a..b", "-a", "a b", "[a]", &format!("{longest}a")] {
            assert!(parse_host(wrong).is_err(), "{wrong}");
        }
        assert!(parse_host("10.0.0.1:7101").unwrap_err().contains("--port"));
    }
}
