// Overview: first the problems and the nodes, because they answer whether all is well. Then the trader's figures, and the accounts.

/** @import {Answer} from "../api.js" */
/** @import {Cluster, Desk, KillSwitch, Member, Order, Overview} from "../types.js" */

import { drain, leftOpen, releaseKillSwitch, setBreaker, setMode, transferLeadership } from "../actions.js";
import { MEDIUM_POLL_MS, causes, cluster, desk, get, hasNoDesk, isStale } from "../api.js";
import { h } from "../dom.js";
import { NONE, counted, decimal, printable, words } from "../format.js";
import { ROWS_FIRST, ROWS_MAX, action, address, badge, facts, label, moment, panel, table, usage } from "../parts.js";
import { charts } from "./charts.js";
import { elections } from "./elections.js";
import { latestOrders } from "./orders.js";
import { figure, today } from "./today.js";

/** The number of obstacles that the row of an account lists. */
const OBSTACLES_LISTED_MAX = 3;

/** The period of the trader's figures. */
const POLL_MS = 2000;

const NO_ACCOUNT = "The desk has no account that you may see. To add one, run tenure setup account, or tenure desk apply.";
const ONLY_GATEWAY = "Direct accounts are missing: the desk cannot be read without a quorum.";

/** @param {URLSearchParams} query */
export function overview(query) {
  const [state, { body: shown, failure }] = [cluster(), desk()];
  const configuration = shown?.configuration;
  const isKnown = !isStale(state);
  const hasSwitches = Boolean(state.body?.kill_switches.length || state.body?.modes.length);
  // Without the desk, the direct accounts would be missing.
  const withDesk = configuration || state.body?.quorum === false ? state : { ...state, body: undefined, failure: state.failure ?? failure };

  /** @type {Answer<Overview>} */
  const figures = get("api/v1/overview", {}, POLL_MS);
  const names = state.body?.verdicts.map(({ account }) => account) ?? [];
  // A desk without accounts has nothing for a trader.
  const isEmpty = Boolean(state.body) && names.length === 0;
  const list = (/** @type {Cluster} */ body) => [
    accounts(body, configuration, isKnown, isStale(figures) ? undefined : figures.body),
    !configuration && !isEmpty && h("p.faint", {}, ONLY_GATEWAY),
  ];
  const ofCluster = [
    Boolean(state.body?.problems.length) && panel("Problems", state, problems),
    panel("Cluster", state, (body) => [quorum(body), nodes(body)]),
    hasSwitches && panel("Switches", state, switches),
  ];
  if (hasNoDesk()) return [...ofCluster, elections()];

  return [
    ...ofCluster,
    ...(isEmpty ? [] : [...today(figures), charts(query, names), latestOrders()]),
    panel("Accounts", withDesk, list, action("Set mode", "of a scope", () => setMode())),
    panel("Exchanges", state, (body) => exchanges(body, configuration)),
  ];
}

/**
 * @param {Cluster} state
 * @param {Desk | undefined} configuration
 * @param {boolean} isKnown
 * @param {Overview | undefined} current
 */
function accounts(state, configuration, isKnown, current) {
  const names = configuration ? Object.keys(configuration.accounts) : state.accounts.map(({ account }) => account);
  /** @type {Answer<Order[]>} The state of the cluster counts only those of gateway accounts. */
  const listed = get("api/v1/orders", { limit: ROWS_MAX, unresolved: "true" }, MEDIUM_POLL_MS);
  const rows = names.map((name) => {
    const { state: standing = "stopped", obstacles: found = [] } = state.verdicts.find(({ account }) => account === name) ?? {};
    const isDirect = configuration?.accounts[name].mode === "direct";
    const count = isDirect ? listed.body?.filter(({ account }) => account === name).length : state.accounts.find(({ account }) => account === name)?.unresolved;
    const text = isDirect && listed.next ? `at least ${count}` : decimal(count);
    const unresolved = count ? h("a", { href: address("orders", { account: name }) }, badge("warn", text)) : text;
    const figures = current?.accounts.find(({ account }) => account === name)?.figures ?? [];
    return { name, found, unresolved, figures, rank: ["stopped", "limited", "trading"].indexOf(standing), ...configuration?.accounts[name] };
  });
  const verdicts = /** @type {const} */ ([["bad", "stopped"], ["warn", "limited"], ["good", "can trade"]]);
  const verdict = (/** @type {number} */ rank) => badge(verdicts[rank][0], verdicts[rank][1]);
  return table(
    rows.sort((one, other) => one.rank - other.rank),
    ({ name }) => name,
    [
      ["Account", ({ name }) => h("a", { href: address("orders", { account: name }) }, label(name))],
      ["State", ({ rank }) => (isKnown ? verdict(rank) : badge("idle", "unknown"))],
      ["Why, and what next", ({ found }) => explained(found), "prose"],
      ["Profit today", ({ name, figures }) => figure(figures, "profit_today", [name]), "number"],
      ["Exposure", ({ name, figures }) => figure(figures, "exposure", [name]), "number"],
      ["Exchange", ({ venue }) => label(venue ?? null)],
      ["Sent by", ({ mode }) => (mode === "direct" ? "its bots" : "the cluster")],
      ["Unresolved", ({ unresolved }) => unresolved, "number"],
    ],
    NO_ACCOUNT,
    ROWS_FIRST,
  );
}

/** @param {import("../types.js").Obstacle[]} found */
function explained(found) {
  const listed = found.slice(0, OBSTACLES_LISTED_MAX).map(({ what, next }) => h("div", {}, printable(what), h("span.faint", {}, ` → ${next}`)));
  return found.length === 0 ? NONE : [listed, found.length > listed.length && h("div.faint", {}, `and ${found.length - listed.length} more`)];
}

/** @param {Cluster} state */
function problems(state) {
  const isCritical = (/** @type {{severity: string}} */ { severity }) => severity === "critical";
  const consequences = (/** @type {string} */ cause) => {
    const codes = new Set(state.problems.filter(({ caused_by }) => caused_by === cause).map(({ code }) => code));
    return codes.size > 0 && h("div.faint", {}, `It causes: ${[...codes].join(", ")}`);
  };
  return table(
    causes(state).sort((one, other) => Number(isCritical(other)) - Number(isCritical(one))),
    ({ code }) => code,
    [
      ["Severity", (problem) => badge(isCritical(problem) ? "bad" : "warn", problem.severity)],
      ["Problem", ({ code, what }) => [printable(what), consequences(code)], "prose"],
      ["Next step", ({ next }) => printable(next), "prose"],
      ["Runbook", ({ code }) => h("a", { href: address("runbook", { code }) }, code), "code"],
    ],
    "",
    ROWS_FIRST,
  );
}

/** @param {Cluster} state */
function switches({ kill_switches, modes }) {
  /** @type {Answer<KillSwitch[]>} Only this list has the progress of cancels. */
  const detailed = get("api/v1/kill-switches");
  const progressOf = (/** @type {KillSwitch} */ { scope }) => (isStale(detailed) ? "unknown" : progress(detailed.body?.find((it) => it.scope === scope)));
  const rows = [
    ...kill_switches.map((it) => ({ ...it, kind: "kill switch", note: progressOf(it), undo: action("Release", it.scope, () => releaseKillSwitch(it.scope)) })),
    ...modes.map((it) => ({ ...it, kind: it.mode, note: NONE, undo: action("Change", `mode of ${it.scope}`, () => setMode(it.scope, "normal")) })),
  ];
  return table(
    rows.sort((one, other) => (other.at ?? "").localeCompare(one.at ?? "")),
    ({ kind, scope }) => `${kind} ${scope}`,
    [
      ["Scope", ({ scope }) => label(scope)],
      ["Switch", ({ kind }) => badge("warn", kind)],
      ["Since (UTC)", ({ at }) => moment(at)],
      ["By", ({ actor }) => printable(actor), "prose"],
      ["Reason", ({ reason }) => printable(reason), "prose"],
      ["Cancels", ({ note }) => note, "prose"],
      ["", ({ undo }) => undo, "number"],
    ],
    "",
    ROWS_FIRST,
  );
}

/** @param {KillSwitch | undefined} engaged */
function progress(engaged) {
  if (!engaged?.stage) return NONE;
  const { stage, canceled, filled, open, unknown, not_canceled, stops_kept, flatten } = engaged;
  const phase = stage !== "canceled" ? "canceling" : flatten?.pending_accounts.length ? "closing positions" : "done";
  const left = [...(flatten?.rests ?? []), ...(flatten?.direct ?? [])];
  return [
    `${phase}: ${canceled} canceled, ${filled} filled, ${open} open, ${unknown} unknown`,
    not_canceled && `${not_canceled} of direct accounts stay open`,
    stops_kept && `${stops_kept} stops kept`,
    flatten && `${flatten.orders} closing orders`,
    ...left.map(leftOpen),
  ]
    .filter(Boolean)
    .join("; ");
}

/** @param {Cluster} state */
function quorum({ leader, active, term, quorum, failure_tolerance, nodes }) {
  const name = nodes.find(({ id }) => id === leader)?.name;
  return facts([
    ["Leader", name ? (active === null ? `${name}, failing over` : name) : "none"],
    ["Quorum", quorum ? "yes" : "lost"],
    ["Failure tolerance", counted(failure_tolerance, "node")],
    ["Term", decimal(term)],
  ]);
}

/** @param {Cluster} state */
function nodes(state) {
  const actions = (/** @type {Member} */ node) => [
    node.reachable && node.role === "follower" && !node.draining && action("Transfer", `leadership to ${node.name}`, () => transferLeadership(node)),
    node.reachable && action(node.draining ? "End drain" : "Drain", node.name, () => drain(node, node.draining ? "undrain" : "drain")),
  ];
  return table(
    state.nodes,
    ({ id }) => id,
    [
      ["Node", ({ name }) => name],
      ["State", health],
      ["Role", ({ role }) => role ?? NONE],
      ["Applied", ({ applied }) => decimal(applied), "number"],
      ["Lag", ({ lag }) => decimal(lag), "number"],
      ["Version", ({ version }) => version ?? NONE],
      ["Process", ({ pid }) => pid ?? NONE, "number"],
      ["Console", ({ http }) => (http ? h("a", { href: `${location.protocol}//${http}/` }, http) : NONE)],
      ["", actions, "number"],
    ],
    "This node belongs to no cluster.",
  );
}

/** @param {Member} node */
function health({ reachable, out_of_service, disk_low, up, draining }) {
  if (!reachable) return badge("bad", "unreachable");
  if (out_of_service || disk_low) return badge("bad", out_of_service ? "out of service" : "disk low");
  if (draining || up === false) return badge("warn", draining ? "draining" : "not replicating");
  return badge("good", "up");
}

/**
 * @param {Cluster} state
 * @param {Desk | undefined} configuration
 */
function exchanges({ breakers, ways, nodes, leader }, configuration) {
  const leaderName = nodes.find(({ id }) => id === leader)?.name;
  const names = new Set([...Object.keys(configuration?.venues ?? {}), ...[...breakers, ...ways].map(({ venue }) => venue)]);
  const rows = [...names].map((venue) => {
    const { state = "closed", reason = "" } = breakers.find((it) => it.venue === venue) ?? {};
    const own = ways.filter((it) => it.venue === venue);
    return { venue, state, reason, own, used: own.find(({ node }) => node === leaderName) };
  });
  return table(
    rows,
    ({ venue }) => venue,
    [
      ["Exchange", ({ venue }) => venue],
      ["Circuit breaker", ({ state }) => badge(state === "closed" ? "good" : state === "half_open" ? "warn" : "bad", words(state))],
      ["Reason", ({ reason }) => printable(reason), "prose"],
      ["Reached by", ({ own }) => (own.length ? `${own.filter(({ fault }) => !fault).length} of ${counted(own.length, "node")}` : NONE)],
      ["Leader's weight this minute", ({ used }) => (used?.weight_per_minute ? usage(used.weight_used, used.weight_per_minute) : NONE)],
      ["", ({ venue, state }) => breakerActions(venue, state), "number"],
    ],
    "The desk has no exchange.",
  );
}

/**
 * @param {string} venue
 * @param {string} state
 */
function breakerActions(venue, state) {
  return [
    state !== "forced_open" && action("Trip", `breaker of ${venue}`, () => setBreaker(venue, "trip")),
    state !== "closed" && action("Reset", `breaker of ${venue}`, () => setBreaker(venue, "reset")),
  ];
}
