// The types of the HTTP API that the console reads. Only the type checker loads this file; the OpenAPI
// document describes each field. Generated: UPDATE_GOLDENFILES=1 cargo test -p tenure-http
// console_types_are_current

/**
 * @typedef {{
 *   close_on_unknown?: boolean,
 *   countdown_ms?: number | null,
 *   lease?: string | null,
 *   leverage?: number | null,
 *   limits?: Limits,
 *   liquidation_distance_min_bps?: number | null,
 *   margin_type?: MarginType | null,
 *   mode?: AccountMode | null,
 *   on_difference?: OnDifference | null,
 *   position_mode?: PositionMode | null,
 *   reconciliation?: boolean | null,
 *   symbol_limits?: Record<string, Limits>,
 *   symbols?: Record<string, SymbolMargin>,
 *   trust_bot_reports?: boolean | null,
 *   venue?: string,
 *   watch?: boolean,
 *   window_ms?: number | null,
 * }} Account
 */

/**
 * @typedef {{
 *   account: string,
 *   availability: number | null,
 *   downtime_ms: number,
 *   exchange_downtime_ms: number,
 *   stops: Array<TradingStop>,
 *   totals: Array<DayTotal>,
 *   uncertain_ms: number,
 * }} AccountAvailability
 */

/**
 * @typedef {{
 *   account: string,
 *   asset: string,
 *   at: string | null,
 *   available: string,
 *   maintenance_margin: string,
 *   margin_balance: string,
 * }} AccountMargin
 */

/**
 * @typedef {"gateway" | "direct"} AccountMode
 */

/**
 * @typedef {{
 *   account: string,
 *   figures: Array<Figures>,
 *   limits: Array<LimitUse>,
 * }} AccountOverview
 */

/**
 * @typedef {{
 *   previous_price: string,
 *   previous_quantity: string,
 *   price: string,
 *   quantity: string,
 *   reason: string | null,
 *   serial: number,
 *   state: AmendmentState | null,
 * }} Amendment
 */

/**
 * @typedef {"PENDING" | "UNKNOWN" | "APPLIED" | "NOT_APPLIED"} AmendmentState
 */

/**
 * @typedef {{
 *   asset: string,
 *   exposure: Array<string | null>,
 *   profit: Array<string | null>,
 * }} AssetSeries
 */

/**
 * @typedef {{
 *   action: string,
 *   actor: string,
 *   at: string | null,
 *   reason: string,
 *   serial: number,
 *   subject: string,
 *   term: number,
 * }} AuditRecord
 */

/**
 * @typedef {{
 *   availability: number | null,
 *   downtime_ms: number,
 *   elections: Array<ElectionAvailability>,
 *   error_budget_left_ms: number,
 *   error_budget_ms: number,
 *   from: string | null,
 *   jobs: Array<LastJob>,
 *   lost: LostRecords,
 *   objective: number,
 *   outages: Array<Outage>,
 *   quorum: boolean,
 *   strategies: Array<StrategyAvailability>,
 *   to: string | null,
 *   totals: Array<DayTotal>,
 *   trading: Array<AccountAvailability>,
 *   uncertain_ms: number,
 *   unknown: Array<Outage>,
 *   unknown_ms: number,
 *   up_ms: number,
 *   verification: Array<VerificationDelays>,
 * }} Availability
 */

/**
 * @typedef {{
 *   account: string,
 *   actual: string,
 *   adjustments: string,
 *   asset: string,
 *   expected: string,
 *   fees: string,
 *   fills: string,
 *   opening: string,
 *   state: string,
 *   transfers: string,
 * }} Balance
 */

/**
 * @typedef {"starting" | "working" | "stopping" | "hung" | "cut_off"} BotPhase
 */

/**
 * @typedef {Closure & {
 *   symbol: string,
 * }} ClosedSymbol
 */

/**
 * @typedef {{
 *   cause: string,
 *   code: string,
 *   next: string,
 * }} Closure
 */

/**
 * @typedef {{
 *   at: string | null,
 *   count: number,
 *   cut: boolean,
 *   duration_ms: number,
 *   exchange_ms: number,
 *   failures: number,
 *   late_failures: number,
 *   longest_ms: number,
 *   majority_lost_ms: number,
 *   planned_ms: number,
 *   restore_ms: number,
 *   slowest_ms: number,
 *   unknown_ms: number,
 *   unplanned_ms: number,
 * }} DayTotal
 */

/**
 * @typedef {string} Decimal
 */

/**
 * @typedef {{
 *   accounts: Record<string, Account>,
 *   day_offset_minutes: number,
 *   strategies: Record<string, Strategy>,
 *   venues: Record<string, Venue>,
 * }} Desk
 */

/**
 * @typedef {{
 *   api: string,
 *   applied: number | null,
 *   clock_ahead_ms: number | null,
 *   committed: number | null,
 *   digest: string | null,
 *   digest_index: number | null,
 *   disk_days_left: number | null,
 *   disk_free_bytes: number | null,
 *   disk_loss_bytes_per_day: number | null,
 *   disk_low: boolean | null,
 *   draining: boolean | null,
 *   fault: string | null,
 *   http: string,
 *   id: number,
 *   lag: number | null,
 *   last_log: number | null,
 *   leads_last: boolean | null,
 *   member: boolean,
 *   name: string,
 *   newest_level: number | null,
 *   out_of_service: boolean | null,
 *   peer: string,
 *   pid: number | null,
 *   reachable: boolean,
 *   redis: string,
 *   role: string | null,
 *   sentinel: string,
 *   up: boolean | null,
 *   version: string | null,
 *   voter: boolean,
 * }} Member
 */

/**
 * @typedef {{
 *   accounts: Array<GatewayAccount>,
 *   active: number | null,
 *   breakers: Array<OpenBreaker>,
 *   certificates: Array<NodeCertificate>,
 *   cluster_id: string | null,
 *   cluster_name: string | null,
 *   exchange_clocks: Array<NodeClock>,
 *   failure_tolerance: number,
 *   findings: Array<Finding>,
 *   key_faults: Array<NodeKeyFault>,
 *   kill_switches: Array<KillSwitch>,
 *   leader: number | null,
 *   level: number,
 *   modes: Array<TradingMode>,
 *   nodes: Array<Member>,
 *   notes: Array<TradingNote>,
 *   problems: Array<Problem>,
 *   quorum: boolean,
 *   term: number,
 *   verdicts: Array<Verdict>,
 *   ways: Array<NodeWay>,
 * }} Cluster
 */

/**
 * @typedef {{
 *   counter: string | null,
 *   holder: string | null,
 *   name: string,
 *   token: number | null,
 * }} Election
 */

/**
 * @typedef {{
 *   grants: number,
 *   longest_ms: number,
 *   name: string,
 *   recorded_ms: number,
 *   without_holder_ms: number,
 * }} ElectionAvailability
 */

/**
 * @typedef {{
 *   code: number,
 *   message: string,
 *   next: string,
 *   reason: string,
 *   reasons?: Array<ErrorReason>,
 *   retry_after_ms?: number,
 * }} ErrorBody
 */

/**
 * @typedef {{
 *   message: string,
 *   reason: string,
 * }} ErrorReason
 */

/**
 * @typedef {{
 *   asset: string,
 *   exposure: string | null,
 *   exposure_without_stop: string | null,
 *   fees: Record<string, string>,
 *   outdated: boolean,
 *   positions: number,
 *   profit_today: string | null,
 *   profit_total: string | null,
 *   unpriced: number,
 * }} Figures
 */

/**
 * @typedef {{
 *   at: string | null,
 *   bust: boolean,
 *   commission: string | null,
 *   commission_asset: string | null,
 *   maker: boolean | null,
 *   price: string,
 *   quantity: string,
 *   quote_quantity: string | null,
 *   realized_profit: string | null,
 *   trade_id: string,
 *   venue_order_id: string,
 * }} Fill
 */

/**
 * @typedef {{
 *   account: string,
 *   actual: string,
 *   asset: string,
 *   effect: string,
 *   expected: string,
 *   id: number,
 *   kind: string,
 *   order_id: number | null,
 *   position_side: PositionSide | null,
 *   since: string | null,
 *   symbol: string | null,
 *   what: string,
 * }} Finding
 */

/**
 * @typedef {{
 *   direct: Array<LeftPosition>,
 *   orders: number,
 *   pending_accounts: Array<string>,
 *   rests: Array<LeftPosition>,
 * }} Flatten
 */

/**
 * @typedef {{
 *   left: Array<LeftPosition>,
 *   orders: Array<PlannedClose>,
 *   warnings: Array<string>,
 * }} FlattenPlan
 */

/**
 * @typedef {"LIQUIDATION" | "ADL" | "SETTLEMENT"} ForcedCause
 */

/**
 * @typedef {{
 *   account: string,
 *   closed: Closure | null,
 *   closed_symbols: Array<ClosedSymbol>,
 *   reconciled: boolean,
 *   unresolved: number,
 * }} GatewayAccount
 */

/**
 * @typedef {{
 *   end: string | null,
 *   from: string | null,
 *   holder: string,
 *   to: string | null,
 *   token: number,
 * }} Grant
 */

/**
 * @typedef {{
 *   cut_off_ms?: number | null,
 *   fingerprint?: string,
 *   has_started?: boolean,
 *   phase?: BotPhase,
 *   save_fault?: string,
 *   silence_ms?: number | null,
 *   stopped?: string,
 * }} HolderReport
 */

/**
 * @typedef {{
 *   base?: string,
 *   contract_size?: Decimal | null,
 *   notional_min?: Decimal,
 *   order_types?: Array<OrderType>,
 *   quantity_max?: Decimal,
 *   quantity_min?: Decimal,
 *   quote?: string,
 *   reference_price?: Decimal | null,
 *   step?: Decimal,
 *   tick?: Decimal,
 * }} Instrument
 */

/**
 * @typedef {Note & Progress & {
 *   engaged: boolean,
 *   scope: string,
 * }} KillSwitch
 */

/**
 * @typedef {{
 *   at: string | null,
 *   duration_ms: number,
 *   kind: string,
 *   last_passed_at: string | null,
 *   passed: boolean,
 *   summary: string,
 * }} LastJob
 */

/**
 * @typedef {{
 *   median_ms: Array<number | null>,
 *   orders: Array<number | null>,
 *   p99_ms: Array<number | null>,
 * }} LatencySeries
 */

/**
 * @typedef {{
 *   active_ms: number,
 *   applied_ms: number,
 *   at: string | null,
 *   cause: string,
 *   detected_ms: number,
 *   elected_ms: number,
 *   from: number | null,
 *   reconciled_ms: number,
 *   term: number,
 *   to: number,
 *   total_ms: number,
 * }} LeaderChange
 */

/**
 * @typedef {{
 *   acquired?: boolean,
 *   holder: string | null,
 *   name: string,
 *   remaining_ms: number | null,
 *   report?: HolderReport,
 *   standbys?: Array<Standby>,
 *   state_age_ms?: number,
 *   token: number | null,
 *   ttl_ms: number | null,
 * }} Lease
 */

/**
 * @typedef {{
 *   account: string,
 *   cause: string,
 *   cause_code: string | null,
 *   position_side: PositionSide,
 *   quantity: string,
 *   symbol: string,
 * }} LeftPosition
 */

/**
 * @typedef {{
 *   allowed: string,
 *   limit: string,
 *   scope: string,
 *   share: number,
 *   used: string,
 * }} LimitUsage
 */

/**
 * @typedef {{
 *   allowed: string,
 *   asset: string | null,
 *   limit: string,
 *   position_side: PositionSide | null,
 *   share: number,
 *   symbol: string | null,
 *   used: string,
 * }} LimitUse
 */

/**
 * @typedef {{
 *   daily_loss_max?: Decimal | null,
 *   daily_notional_max?: Decimal | null,
 *   duplicate_window_ms?: number | null,
 *   limit_exits?: boolean | null,
 *   long_only?: boolean | null,
 *   message_rate?: MessageRate | null,
 *   notional_max?: Decimal | null,
 *   open_orders_max?: number | null,
 *   position_max?: Decimal | null,
 *   price_collar_bps?: number | null,
 *   quantity_max?: Decimal | null,
 * }} Limits
 */

/**
 * @typedef {{
 *   enforced: boolean,
 *   proof: string | null,
 *   user: User | null,
 * }} Login
 */

/**
 * @typedef {{
 *   outages_until: string | null,
 *   stops_until: string | null,
 *   take_overs_until: string | null,
 * }} LostRecords
 */

/**
 * @typedef {"cross" | "isolated"} MarginType
 */

/**
 * @typedef {{
 *   count: number,
 *   per_ms: number,
 * }} MessageRate
 */

/**
 * @typedef {{
 *   days_left: number,
 *   ends_at: string | null,
 *   file: string,
 *   node: string,
 *   subject: string,
 * }} NodeCertificate
 */

/**
 * @typedef {{
 *   ahead_ms: number,
 *   node: string,
 *   venue: string,
 * }} NodeClock
 */

/**
 * @typedef {{
 *   account: string,
 *   fault: string,
 *   node: string,
 * }} NodeKeyFault
 */

/**
 * @typedef {{
 *   address: string,
 *   fault: string | null,
 *   node: string,
 *   venue: string,
 *   weight_per_minute: number,
 *   weight_used: number,
 * }} NodeWay
 */

/**
 * @typedef {{
 *   actor: string | null,
 *   at: string | null,
 *   reason: string | null,
 *   serial: number | null,
 * }} Note
 */

/**
 * @typedef {{
 *   cause_code: string | null,
 *   code: string,
 *   next: string,
 *   planned: boolean,
 *   stops: boolean,
 *   strategy: string | null,
 *   subject: string | null,
 *   symbols: Array<string>,
 *   trader: string | null,
 *   what: string,
 * }} Obstacle
 */

/**
 * @typedef {"warn" | "reduce-only" | "cancel-only"} OnDifference
 */

/**
 * @typedef {{
 *   reason: string,
 *   state: string,
 *   venue: string,
 * }} OpenBreaker
 */

/**
 * @typedef {{
 *   not_canceled: number,
 *   open: number,
 * }} OpenEntries
 */

/**
 * @typedef {{
 *   account: string | null,
 *   algorithm: string | null,
 *   amendment: Amendment | null,
 *   authorized_serial: number | null,
 *   average_price: string | null,
 *   client_order_id: string | null,
 *   close_position: boolean,
 *   expires_at_ms: number | null,
 *   expires_with_position: boolean,
 *   external_client_order_id: string | null,
 *   fees: Record<string, string>,
 *   filled_quantity: string,
 *   fills: Array<Fill>,
 *   flags: Array<string>,
 *   forced: ForcedCause | null,
 *   former_order_id: string | null,
 *   key: string | null,
 *   lease: string | null,
 *   list_id: number | null,
 *   list_name: string | null,
 *   order_id: number,
 *   other_leg_id: number | null,
 *   owner: string | null,
 *   position_side: PositionSide | null,
 *   price: string | null,
 *   price_protect: boolean,
 *   quantity: string | null,
 *   quote_quantity: string | null,
 *   reason: string | null,
 *   reduce_only: boolean,
 *   replaced_id: number | null,
 *   self_trade_prevention: SelfTradePrevention | null,
 *   serial: number,
 *   side: Side | null,
 *   status: OrderStatus | null,
 *   stop_price: string | null,
 *   strategy: string | null,
 *   submitted_at: string | null,
 *   symbol: string | null,
 *   time_in_force: TimeInForce | null,
 *   timestamp_ms: number | null,
 *   token: number | null,
 *   trader: string | null,
 *   trailing_delta_bps: number | null,
 *   triggered: boolean,
 *   type: OrderType | null,
 *   updated_at: string | null,
 *   venue: string | null,
 *   venue_list_id: string | null,
 *   venue_order_id: string | null,
 *   venue_stop_id: string | null,
 *   venue_strategy_id: number | null,
 *   venue_strategy_type: number | null,
 *   window_ms: number | null,
 *   working_type: WorkingType | null,
 * }} Order
 */

/**
 * @typedef {"INTENT" | "DENIED" | "SUBMITTING" | "SUBMIT_UNKNOWN" | "OPEN" | "PARTIALLY_FILLED" | "PENDING_CANCEL" | "FILLED" | "CANCELED" | "EXPIRED" | "REJECTED" | "NEVER_PLACED"} OrderStatus
 */

/**
 * @typedef {"LIMIT" | "LIMIT_MAKER" | "MARKET" | "STOP_LOSS" | "STOP_LOSS_LIMIT" | "TAKE_PROFIT" | "TAKE_PROFIT_LIMIT"} OrderType
 */

/**
 * @typedef {{
 *   at: string | null,
 *   cause: string,
 *   duration_ms: number,
 * }} Outage
 */

/**
 * @typedef {{
 *   accounts: Array<AccountOverview>,
 *   day: string,
 *   day_began_at: string | null,
 *   revision: string,
 *   strategies: Array<StrategyOverview>,
 *   totals: Array<Figures>,
 * }} Overview
 */

/**
 * @typedef {{
 *   account: string,
 *   position_side: PositionSide,
 *   quantity: string,
 *   side: Side | null,
 *   strategy: string,
 *   symbol: string,
 * }} PlannedClose
 */

/**
 * @typedef {{
 *   account: string,
 *   by_hand: string,
 *   cost: string | null,
 *   covered_by: Array<string>,
 *   covered_quantity: string | null,
 *   entry_price: string | null,
 *   fees: Record<string, string>,
 *   funding: string | null,
 *   limits: Array<LimitUsage>,
 *   margin: PositionMargin | null,
 *   open_buy: string,
 *   open_sell: string,
 *   own_quantity: string | null,
 *   position_side: PositionSide,
 *   price: string | null,
 *   profit: string | null,
 *   quantity: string,
 *   restored: string,
 *   safety_stop_price: string | null,
 *   stop_price: string | null,
 *   strategy: string | null,
 *   symbol: string,
 * }} Position
 */

/**
 * @typedef {{
 *   at: string | null,
 *   entry_price: string,
 *   leverage: number,
 *   liquidation_distance_bps: number | null,
 *   liquidation_price: string | null,
 *   maintenance_margin: string,
 *   margin: string,
 *   margin_type: string,
 *   mark_price: string,
 * }} PositionMargin
 */

/**
 * @typedef {"one-way" | "hedge"} PositionMode
 */

/**
 * @typedef {"BOTH" | "LONG" | "SHORT"} PositionSide
 */

/**
 * @typedef {{
 *   caused_by: string | null,
 *   code: string,
 *   next: string,
 *   severity: string,
 *   since: string | null,
 *   subject: string,
 *   what: string,
 * }} Problem
 */

/**
 * @typedef {{
 *   canceled?: number,
 *   filled?: number,
 *   flatten: Flatten | null,
 *   never_placed?: number,
 *   not_canceled?: number,
 *   not_canceled_orders?: Array<number>,
 *   open?: number,
 *   stage?: string,
 *   stops_canceled?: number,
 *   stops_kept?: number,
 *   stops_unguarded?: number,
 *   unknown?: number,
 * }} Progress
 */

/**
 * @typedef {"NONE" | "EXPIRE_MAKER" | "EXPIRE_TAKER" | "EXPIRE_BOTH" | "DECREMENT" | "TRANSFER"} SelfTradePrevention
 */

/**
 * @typedef {{
 *   assets: Array<AssetSeries>,
 *   day_starts: Array<number>,
 *   from: string | null,
 *   latency: LatencySeries,
 *   range: string,
 *   step_ms: number,
 * }} Series
 */

/**
 * @typedef {"BUY" | "SELL"} Side
 */

/**
 * @typedef {{
 *   fingerprint?: string,
 *   holder: string,
 *   unfit?: string,
 * }} Standby
 */

/**
 * @typedef {{
 *   account: string,
 *   balances: Array<StatementBalance>,
 *   corrections: Array<number>,
 *   cost_method: string,
 *   final: boolean,
 *   from: string | null,
 *   not_listed: Array<string>,
 *   opened_at: string | null,
 *   revision: number,
 *   strategies: Array<StatementPosition>,
 *   to: string | null,
 *   verified_until: string | null,
 * }} Statement
 */

/**
 * @typedef {{
 *   asset: string,
 *   assignments: string,
 *   closing: string,
 *   fees: string,
 *   funding: string,
 *   open_suspense: string,
 *   opening: string,
 *   suspense: string,
 *   trades: string,
 *   transfers: string,
 * }} StatementBalance
 */

/**
 * @typedef {{
 *   amount: string,
 *   asset: string,
 *   value: string | null,
 * }} StatementFee
 */

/**
 * @typedef {{
 *   average_price: string | null,
 *   closing_price: string | null,
 *   fees: string,
 *   funding: string,
 *   other_fees: Array<StatementFee>,
 *   position_side: PositionSide | null,
 *   quantity: string,
 *   quote: string | null,
 *   realized_profit: string,
 *   source: string | null,
 *   strategy: string | null,
 *   symbol: string,
 *   unrealized_profit: string | null,
 * }} StatementPosition
 */

/**
 * @typedef {{
 *   accounts?: Array<string>,
 *   cancel_after_lease_loss_ms?: number | null,
 *   keep_stops?: boolean | null,
 *   lease?: string,
 *   limits?: Limits,
 *   protect_positions?: boolean | null,
 *   safety_stop_bps?: number | null,
 *   standbys_min?: number | null,
 *   stop_required?: boolean | null,
 *   symbol_limits?: Record<string, Limits>,
 *   symbols?: Array<string>,
 * }} Strategy
 */

/**
 * @typedef {{
 *   recorded_ms: number,
 *   strategy: string,
 *   take_overs: Array<TakeOver>,
 *   totals: Array<DayTotal>,
 *   without_bot_ms: number,
 * }} StrategyAvailability
 */

/**
 * @typedef {{
 *   accounts: Array<string>,
 *   figures: Array<Figures>,
 *   lease: Lease | null,
 *   limits: Array<LimitUse>,
 *   standbys_min: number,
 *   strategy: string,
 * }} StrategyOverview
 */

/**
 * @typedef {{
 *   leverage?: number | null,
 *   margin_type?: MarginType | null,
 * }} SymbolMargin
 */

/**
 * @typedef {{
 *   at: string | null,
 *   cause: string,
 *   duration_ms: number,
 *   ongoing: boolean,
 *   planned: boolean,
 *   watchdog_ms: number,
 * }} TakeOver
 */

/**
 * @typedef {"GTC" | "IOC" | "FOK"} TimeInForce
 */

/**
 * @typedef {Note & {
 *   entries: OpenEntries | null,
 *   mode: string,
 *   scope: string,
 * }} TradingMode
 */

/**
 * @typedef {{
 *   code: string,
 *   is_warning: boolean,
 *   next: string,
 *   what: string,
 * }} TradingNote
 */

/**
 * @typedef {{
 *   at: string | null,
 *   cause: string,
 *   duration_ms: number,
 *   ongoing: boolean,
 *   planned: boolean,
 *   symbol: string | null,
 * }} TradingStop
 */

/**
 * @typedef {{
 *   accounts: Array<string>,
 *   all_accounts: boolean,
 *   has_password: boolean,
 *   lease_prefixes: Array<string>,
 *   name: string,
 *   role: string,
 *   tokens: number,
 * }} User
 */

/**
 * @typedef {{
 *   exchange?: string,
 *   kind?: string,
 *   symbols?: Record<string, Instrument>,
 * }} Venue
 */

/**
 * @typedef {{
 *   account: string,
 *   obstacles: Array<Obstacle>,
 *   state: string,
 * }} Verdict
 */

/**
 * @typedef {{
 *   account: string,
 *   incomplete: boolean,
 *   longest_ms: number,
 *   uncertain_ms: number,
 * }} VerificationDelays
 */

/**
 * @typedef {"CONTRACT_PRICE" | "MARK_PRICE"} WorkingType
 */

export {};
