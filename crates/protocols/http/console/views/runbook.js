// The runbook of a problem, as `tenure explain` prints it.

/** @import {Answer} from "../api.js" */

import { get } from "../api.js";
import { h } from "../dom.js";
import { address, panel } from "../parts.js";

const DAY_MS = 86_400_000;

/** @param {URLSearchParams} query */
export function runbook(query) {
  const code = query.get("code") ?? "";
  const back = h("a", { href: address("overview") }, "Overview");
  // Other text could name another route.
  if (!/^\w+$/.test(code)) return h("p", {}, "The address needs the code of a problem: #/runbook?code=CODE. ", back);

  /** @type {Answer<{meaning: string, steps: string[], manual: string}>} */
  const answer = get(`console/runbooks/${code}`, {}, DAY_MS);
  return panel(
    code,
    answer,
    ({ meaning, steps, manual }) =>
      h("div.text", {}, h("p", {}, withCode(meaning)), h("ol", {}, steps.map((step) => h("li", {}, withCode(step)))), h("p.faint", {}, `More: ${manual}`)),
    back,
  );
}

/**
 * Renders the parts of a text that stand between backticks as code.
 * @param {string} text
 */
function withCode(text) {
  return text.split("`").map((part, index) => (index % 2 === 1 ? h("code", {}, part) : part));
}
