// The login by access token. A client certificate needs none: the browser presents it.

import { logIn, login, token } from "../api.js";
import { h } from "../dom.js";

export function loginForm() {
  const { enforced, user } = login().body ?? {};
  if (user) return h("p", {}, `You are logged in as ${user.name}. `, h("a", { href: "#/overview" }, "Go to the overview."));
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    logIn(String(new FormData(/** @type {HTMLFormElement} */ (event.currentTarget)).get("token")).trim());
  };
  // A header cannot carry other characters.
  const secret = h("input", { name: "token", type: "password", required: true, pattern: "\\s*[!-~]+\\s*", title: "an access token", autocomplete: "off" });
  return h(
    "form.panel.login",
    { onsubmit },
    h("h2", {}, "Log in"),
    !enforced && h("p", {}, "Permissions are not enforced. A login puts your name into the audit history."),
    h("label", {}, "Access token", secret),
    token() && h("p.outcome.bad", { role: "alert" }, "This token is unknown, revoked or expired."),
    !isSecureContext && h("p.outcome.warn", {}, "This connection has no TLS, so others on the network can read the token."),
    h("button.primary", {}, "Log in"),
    h("p.faint", {}, "An admin issues a token with ", h("code", {}, "tenure token issue NAME"), ". It stays in this tab until you close it."),
  );
}
