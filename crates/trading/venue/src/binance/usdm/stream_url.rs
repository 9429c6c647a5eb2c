//! The two forms of the URL of an account's event stream, and the choice between them.
//!
//! Binance documents both, and programs disagree on which one delivers in production. A form that does not
//! still connects and answers pings. So only the caller can notice it, by orders that bring no event.

use parking_lot::Mutex;

use super::listen_key::ListenKey;

/// The types of events that the adapter reads or relays, as the parameter `events` lists them.
const EVENTS: &str =
    "ORDER_TRADE_UPDATE/ALGO_UPDATE/ACCOUNT_UPDATE/ACCOUNT_CONFIG_UPDATE/MARGIN_CALL/listenKeyExpired";

/// The place of the listen key in the URL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Form {
    #[default]
    Path,
    Query,
}

/// The choice of the form for one account.
#[derive(Default)]
pub(super) struct StreamUrls(Mutex<Choice>);

#[derive(Default)]
struct Choice {
    /// The form of the last connection.
    connected: Form,
    /// Whether that connection was silent, and the other form was not tried since.
    is_other_due: bool,
}

impl Form {
    /// The default comes first.
    pub(super) const ALL: [Self; 2] = [Self::Path, Self::Query];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Path => "/private/ws/KEY",
            Self::Query => "/private/ws?listenKey=KEY",
        }
    }

    /// Returns the path and the query of the stream. They contain the secret key.
    pub(super) fn target(self, key: &ListenKey) -> String {
        let key = key.as_str();
        match self {
            Self::Path => format!("/private/ws/{key}"),
            Self::Query => format!("/private/ws?listenKey={key}&events={EVENTS}"),
        }
    }

    fn other(self) -> Self {
        match self {
            Self::Path => Self::Query,
            Self::Query => Self::Path,
        }
    }
}

impl StreamUrls {
    /// Returns the form for a new connection. The other form gets one attempt, so that a host which refuses
    /// it does not keep the account without a stream.
    pub(super) fn choose(&self) -> Form {
        let mut choice = self.0.lock();
        if std::mem::take(&mut choice.is_other_due) { choice.connected.other() } else { choice.connected }
    }

    pub(super) fn note_connected(&self, form: Form) {
        self.0.lock().connected = form;
    }

    pub(super) fn try_other(&self) {
        self.0.lock().is_other_due = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_form_stays_only_if_connected() {
        let urls = StreamUrls::default();
        urls.try_other();
        assert_eq!([urls.choose(), urls.choose()], [Form::Query, Form::Path]);

        urls.note_connected(Form::Query);
        assert_eq!(urls.choose(), Form::Query);
        urls.try_other();
        assert_eq!(urls.choose(), Form::Path);
    }
}
