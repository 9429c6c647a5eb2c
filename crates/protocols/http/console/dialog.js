// The confirmation of a change: it names the cluster and the effect, asks for a reason, sends the request and shows its outcome.

/** @import {Child} from "./dom.js" */

import { clusterName, post, redraw, requestId } from "./api.js";
import { h } from "./dom.js";
import { printable } from "./format.js";

/** @typedef {Record<string, string>} Values The fields of the form, by name. */

/**
 * @typedef {object} Change
 * @property {string} title
 * @property {string} verb The label of the button that sends it.
 * @property {Child} [fields]
 * @property {(values: Values) => string} effect
 * @property {(values: Values) => Promise<string> | null} [preview] Asks the node for details of the effect. The dialog never waits for them.
 * @property {(values: Values) => [path: string, fields?: object]} request
 * @property {(reply: any) => string} done
 * @property {boolean} [isUrgent] It stops trading, so its reason is optional.
 * @property {boolean} [isOnce] Its route takes no `request_id`, so it cannot be repeated safely.
 */

/** The node runs a request once if it is repeated within 30 s. */
const REPEATABLE_MS = 28_000;

/**
 * The changes of this tab that are pending or have an unknown outcome, by their dialog. The frame shows them, also if that is closed.
 * @type {Map<HTMLDialogElement, {title: string, sentMs: number, open: () => void}>}
 */
export const unconfirmed = new Map();

/** @param {Change} change */
export function confirm(change) {
  const label = change.isUrgent ? "Reason (optional)" : "Reason";
  const reason = h("input", { name: "reason", required: !change.isUrgent, pattern: ".*\\S.*", maxlength: 1000, autocomplete: "off" });
  const inputs = h("fieldset", {}, change.fields, h("label", {}, label, reason));
  const [effect, outcome] = [h("p.effect", { "aria-live": "polite" }), h("p", { role: "status" })];
  const [submit, close] = [h(change.isUrgent ? "button.danger" : "button.primary", {}, change.verb), h("button", { type: "button" }, "Cancel")];
  const form = /** @type {HTMLFormElement} */ (h("form", {}, inputs, effect, outcome, h("footer", {}, close, submit)));
  const heading = [h("h2", {}, change.title), h("p.target", {}, "Cluster ", h("strong", {}, printable(clusterName())))];
  const dialog = /** @type {HTMLDialogElement} */ (h("dialog", { "aria-label": change.title }, heading, form));
  const values = () => Object.fromEntries([...new FormData(form)].map(([name, value]) => [name, String(value).trim()]));

  /** @type {{path: string, fields: object, sentMs: number} | null} The request whose outcome is unknown. */
  let unsettled = null;
  /** Counts the descriptions of the effect, so that a late preview of an earlier one is dropped. */
  let explanations = 0;

  /** @type {(tone: string, text: string, button: string | null) => void} */
  const show = (tone, text, button) => {
    Object.assign(outcome, { className: `outcome ${tone}`, textContent: text });
    Object.assign(submit, { hidden: button === null, textContent: button, disabled: false });
    Object.assign(close, { textContent: "Close", disabled: false });
    (button === null ? close : submit).focus();
    if (!dialog.open) open();
  };

  form.onsubmit = async (event) => {
    event.preventDefault();
    if (unsettled && Date.now() - unsettled.sentMs > REPEATABLE_MS) {
      return show("warn", "Outcome unknown. It is too late to retry: look at the state before you repeat the action.", null);
    }
    const request = unsettled ?? build(change, values());
    for (const control of [inputs, submit]) control.toggleAttribute("disabled", true);
    Object.assign(outcome, { className: "outcome", textContent: "Waiting for the cluster…" });
    close.textContent = "Close";
    unconfirmed.set(dialog, { title: change.title, sentMs: request.sentMs, open });
    redraw();
    const { body, failure, isUnknown } = await post(request.path, request.fields);
    if (!failure || !(isUnknown || unsettled)) unconfirmed.delete(dialog);
    if (!failure) return show("good", change.done(body), null);
    // The refusal of a repeat does not settle the first attempt.
    if (isUnknown || unsettled) {
      unsettled = request;
      const next = change.isOnce ? "Look at the state before you repeat the action." : "Asking again is safe: it runs at most once.";
      return show("warn", `Outcome unknown: it may have been executed (${printable(failure.message)}). ${next}`, change.isOnce ? null : "Retry");
    }
    inputs.toggleAttribute("disabled", false);
    show("bad", `Refused, nothing was changed: ${printable(failure.message)}.`, change.verb);
  };

  // A dialog that was closed during its request opens again with the outcome.
  const open = () => {
    document.body.append(dialog);
    dialog.showModal();
  };
  const explain = async () => {
    const [shown, number] = [values(), ++explanations];
    effect.textContent = change.effect(shown);
    const details = await change.preview?.(shown);
    if (details && number === explanations) effect.textContent += ` ${details}`;
  };
  form.oninput = ({ target }) => target === reason || explain();
  close.onclick = () => dialog.close();
  dialog.onclose = () => dialog.open || dialog.remove();
  explain();
  open();
  reason.focus();
}

/**
 * @param {Change} change
 * @param {Values} values
 */
function build(change, values) {
  const [path, fields] = change.request(values);
  const id = change.isOnce ? {} : { request_id: requestId() };
  // A login replaces the actor.
  return { path: `api/v1/${path}`, fields: { ...fields, ...id, actor: "console", reason: values.reason }, sentMs: Date.now() };
}
