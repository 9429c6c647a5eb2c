// The fields of the HTTP API that the console reads. Only the type checker loads this file; the OpenAPI document describes each field.

/** @typedef {{reason: string, message: string, next: string}} Refusal */
/** @typedef {{name: string, role: string, accounts: string[], all_accounts: boolean}} User */
/** @typedef {{enforced: boolean, user: User | null}} Login */

/** @typedef {{code: string, severity: string, what: string, next: string, caused_by: string | null}} Problem */
/** @typedef {{what: string, next: string}} Obstacle */
/** @typedef {{account: string, state: string, obstacles: Obstacle[]}} Verdict */
/** @typedef {{code: string, cause: string, next: string}} Closure */
/** @typedef {{account: string, unresolved: number, closed: Closure | null, closed_symbols: (Closure & {symbol: string})[]}} GatewayAccount */
/** @typedef {{scope: string, actor: string, reason: string, at: string | null}} Switch */
/** @typedef {Switch & {stage?: string, canceled?: number, filled?: number, open?: number, unknown?: number, not_canceled?: number}} KillSwitch */
/** @typedef {{node: string, venue: string, fault: string | null, weight_used: number, weight_per_minute: number}} Way */

/**
 * @typedef {object} Member
 * @property {number} id
 * @property {string} name
 * @property {string | null} role
 * @property {boolean} reachable
 * @property {boolean} voter
 * @property {boolean | null} up
 * @property {boolean | null} draining
 * @property {boolean | null} out_of_service
 * @property {boolean | null} disk_low
 * @property {string} http
 * @property {number | null} applied
 * @property {number | null} lag
 * @property {string | null} version
 * @property {number | null} pid
 */

/**
 * @typedef {object} Cluster
 * @property {number} term
 * @property {number | null} leader
 * @property {number | null} active
 * @property {boolean} quorum
 * @property {number} failure_tolerance
 * @property {Problem[]} problems
 * @property {Verdict[]} verdicts
 * @property {GatewayAccount[]} accounts
 * @property {Finding[]} findings
 * @property {{venue: string, state: string, reason: string}[]} breakers
 * @property {KillSwitch[]} kill_switches
 * @property {(Switch & {mode: string})[]} modes
 * @property {Way[]} ways
 * @property {Member[]} nodes
 */

/**
 * @typedef {object} Desk
 * @property {Record<string, {symbols: Record<string, unknown>}>} venues
 * @property {Record<string, {venue: string, mode: string}>} accounts
 * @property {Record<string, {accounts: string[], symbols: string[]}>} strategies
 */

/** @typedef {{name: string, holder: string, token: number, ttl_ms: number | null, remaining_ms: number | null, standbys: {holder: string}[]}} Lease */

/**
 * @typedef {object} Fill
 * @property {string} trade_id
 * @property {string} quantity
 * @property {string} price
 * @property {string | null} commission
 * @property {string | null} commission_asset
 * @property {boolean | null} maker
 * @property {boolean} bust
 * @property {string | null} at
 */

/**
 * @typedef {object} Order
 * @property {number} order_id
 * @property {string} key
 * @property {string | null} client_order_id
 * @property {string | null} venue_order_id
 * @property {string} venue
 * @property {string} account
 * @property {string} strategy
 * @property {string} algorithm
 * @property {string} trader
 * @property {string} symbol
 * @property {string} side
 * @property {string} type
 * @property {string | null} time_in_force
 * @property {string} quantity
 * @property {string | null} price
 * @property {string | null} stop_price
 * @property {string} status
 * @property {string[]} flags
 * @property {string | null} reason
 * @property {string} filled_quantity
 * @property {string | null} average_price
 * @property {Record<string, string>} fees
 * @property {Fill[]} fills
 * @property {string | null} lease
 * @property {number | null} token
 * @property {string | null} submitted_at
 * @property {string | null} updated_at
 * @property {number | null} timestamp_ms
 * @property {number | null} window_ms
 */

/** @typedef {{limit: string, scope: string, used: string, allowed: string, share: number}} LimitUsage */

/**
 * @typedef {object} Position
 * @property {string} account
 * @property {string | null} strategy
 * @property {string} symbol
 * @property {string} quantity
 * @property {string} open_buy
 * @property {string} open_sell
 * @property {string | null} cost
 * @property {string | null} price
 * @property {string | null} profit
 * @property {LimitUsage[]} limits
 */

/** @typedef {{account: string, asset: string, expected: string, actual: string, state: string}} Balance */
/** @typedef {{id: number, account: string, asset: string, expected: string, actual: string, since: string | null, effect: string}} Finding */

/**
 * @typedef {object} LeaderChange
 * @property {number} term
 * @property {number | null} from
 * @property {number} to
 * @property {string} cause
 * @property {number} detected_ms
 * @property {number} elected_ms
 * @property {number} applied_ms
 * @property {number} active_ms
 * @property {string | null} at
 */

/** @typedef {{serial: number, at: string | null, actor: string, action: string, subject: string, reason: string}} AuditRecord */
/** @typedef {{at: string | null, duration_ms: number, cause: string}} Outage */
/** @typedef {{kind: string, passed: boolean, duration_ms: number, summary: string, at: string | null}} Job */

/**
 * @typedef {object} Availability
 * @property {number | null} availability
 * @property {number} objective
 * @property {number} downtime_ms
 * @property {number} error_budget_ms
 * @property {number} error_budget_left_ms
 * @property {Outage[]} outages
 * @property {Outage[]} unknown
 * @property {boolean} quorum
 * @property {Job[]} jobs
 */

export {};
