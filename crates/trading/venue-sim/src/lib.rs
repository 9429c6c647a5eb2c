//! A simulated exchange with the wire format of Binance, Spot and USD-M futures, over REST and WebSocket.
//!
//! Adapters and foreign clients connect to it unchanged. Tests inject faults through the control API and then
//! read the ledger, which records what really happened, whatever answer a client got. `tenure venue-sim` and
//! `tenure dev` run it with [`serve_venue`].
//!
//! Read in this order:
//! * [`limits`]: all limits with their reasons; [`amount`]: exact decimals; [`identity`]: the accounts and
//!   their fixed keys;
//! * [`engine`]: the matching engine, pure; `market_maker`: the market maker;
//! * `view`: queries that lag behind the engine; `candle`; `rate`: rate limits and bans; `signature`,
//!   `params`, `refusal`;
//! * `api`: the table of endpoints and their handlers; `venue`: the whole exchange without a socket
//!   ([`Venue`]);
//! * [`fault`]: fault scripts; `deviation`: planted differences from Binance; `ledger`: requests as they
//!   really went; `wallet`: its histories; [`Network`]: delay and firewalls;
//! * [`Journal`]: the write-ahead log that survives a restart, in a [`Storage`] that the caller passes in;
//! * `server`: [`serve`], the exchange on connections that the caller passes in; [`memory`]: the same within
//!   one process, for tests.
//!
//! Architecture invariant: the same options, seed, clock and requests give the same answers. This crate
//! creates no thread, runtime, socket or file, reads no clock and draws no random number.
//!
//! # Rate limits
//! A successful spot order, cancel or replacement has no request weight; a refused one has the documented
//! weight, as at Binance since 2026-04-02. A new futures order has no weight. Each spot request counts
//! towards `RAW_REQUESTS`.
//!
//! # Accounts
//! The default accounts are `sim` and `main`. Each account has fixed keys for HMAC-SHA-256 and Ed25519
//! ([`identity::accounts`]). Balances, positions, orders, trades, order limits and user data streams belong
//! to the account of the API key. Request weight and bans belong to the address.
//!
//! # Endpoints
//! REST follows Binance's `rest-api.md`: the general, market data, trading and account endpoints of a plain
//! account, and those wallet endpoints that trading clients call. Of the order lists there is OCO. Icebergs
//! and pegged orders are refused with Binance's messages, as on a symbol that does not allow them.
//! `GET /api/v3/simulator` exists only here. The WebSocket API is at `/ws-api/v3`, market streams (`@trade`,
//! `@bookTicker`, `@depth`) are at `/ws` and `/stream`.
//!
//! Where Binance's documentation leaves something open, this exchange does the following:
//! * A client order id is free again as soon as its order is closed, for whatever reason.
//! * A stop order without a limit price locks a seller's quantity at once, and a buyer's money when it
//!   triggers.
//! * The quote amount of each spot trade is rounded down to eight places, or as `quote_rounding` says. A buy
//!   locks its amount rounded up.
//! * A list locks what its greater leg needs; a buy without a limit price counts at its stop price. The list
//!   is done when both legs are closed. Its `listStatus` precedes the reports of its legs from the same
//!   command.
//! * An address is banned at the eleventh request beyond its weight within a minute.
//! * A halted symbol accepts neither orders nor cancels.
//!
//! Orders of one account do not trade with each other: spot symbols have self-trade prevention `EXPIRE_MAKER`
//! by default and refuse `NONE`, as live ones do. The setting `allow_self_trades` allows `NONE` and makes it
//! the default.
//!
//! A refused new order appears only in its answer. The one exception is the new half of a cancel-replace
//! whose cancel has succeeded: the user data stream reports it too, with execution type `REJECTED`.
//!
//! # Futures
//! Futures are a separate market with accounts, prices and limits of their own, at the paths that begin with
//! `/fapi/`. Market streams, and account streams by listen key, are at `ws` and `stream` below `/public`,
//! `/market`, `/private` and `/fstream`, and below `/fstream` followed by one of the others.
//! `?listenKey=KEY&events=A/B` selects events by their exact type. The WebSocket API is at `/ws-fapi/v1`.
//! [`FuturesAccount`] has an account's first settings. [`FuturesRules`] has the points that Binance leaves
//! open.
//! * Margin: an order needs its notional divided by the leverage (20 by default), but only as far as it
//!   increases the account's largest possible exposure, with all buys or all sells filled. It is refused with
//!   -2019 if wallet and unrealized profit do not cover that. An isolated position sets its margin aside when
//!   it opens. The maintenance margin is 0.4 % at any size.
//! * Reduce-only orders: an order is cut to the part of the position that other reduce-only orders leave, and
//!   refused with -2022 if that is nothing. A market order or a triggered one is cut only to the position.
//!   When the position becomes smaller than its reduce-only orders, the newest of them expire. In hedge mode,
//!   every order that closes is reduce-only.
//! * Stops are algo orders ([`engine::AlgoOrder`]). `allOpenOrders` leaves them.
//! * A stop with `closePosition` becomes `GTE_GTC`. Such a stop needs a position that it can close (-4509),
//!   and expires when there is none. A position can have one closing stop-loss and one closing take-profit
//!   (-4130). Other stops outlive their position.
//! * A trailing stop takes a `callbackRate` with up to two decimal places, and shows a `triggerPrice` of 0.
//! * An order or stop with `GTD` becomes `EXPIRED` at its date, also on a halted symbol.
//! * With `feeBurn`, a fee is paid in BNB at a price of 500, less 10 %, if the wallet has enough for it.
//! * In Credits Trading Mode all results are booked in BNFCR, which counts as USDT. Switching the
//!   multi-assets mode off is refused with -1020.
//! * The mark price follows the last price until the control API pins it. The index price is the mark price.
//! * A position is liquidated at the mark price when its balance has fallen to the maintenance margin. The
//!   fee is 1.25 % of the notional, at most the margin that is left. The insurance fund pays a loss beyond
//!   the margin. Both are `INSURANCE_CLEAR`.
//! * Queries do not find a closed order without fills three days after its creation, and no closed record
//!   after 90 days.
//! * An order, amendment or stop whose window closes between its arrival and the engine is refused with
//!   -5028.
//! * A countdown fires by the exchange's own clock, and on a halted symbol as soon as it reopens.
//! * Unlike Binance, the exchange refuses unknown parameters with -1104, and sends the mark price, tickers,
//!   candles and depth once a second, whatever speed the stream's name has.
//!
//! # Connections
//! The exchange closes a WebSocket client that leaves a ping unanswered for a minute, as Binance does. The
//! setting `pong_timeout_ms` shortens that for a test, also for open connections. Pings are sent every 20
//! seconds, or three within the timeout if it is shorter than a minute. Futures streams are pinged every
//! three minutes, with a timeout of ten, unless that setting is changed.
//!
//! # Restarts
//! With a [`Journal`], an exchange continues where it stopped, also after `kill -9`: every order, list,
//! trade, balance, position, account setting, pinned mark price, countdown, and row of income or of a history
//! that a client has seen is still there. New ids are above all earlier ones, with a gap.
//! A restart loses the market maker's orders, market trades, candles and funding rates, `requests` of the
//! ledger, faults, settings, limits and bans, sessions, listen keys, and requests that a fault holds back
//! from the engine.
//!
//! # The control API
//! It has a listener of its own, and takes and returns JSON. An invalid request is answered with 400 and
//! `{"error": TEXT}`. Unknown fields are refused; fields with `?` are optional.
//!
//! | request | body | answer |
//! |---|---|---|
//! | `GET /identity` | | `accounts`, each with `account`, `uid`, `api_key`, `secret`, `ed25519_api_key` and `ed25519_private_key`; the same fields of `sim` at the top; `symbols`, `futures_symbols` |
//! | `GET /ledger` | | `now_ms`, `seed`, `requests` for orders in order of arrival (with `fault`, `executed_ms`, and the real `status` and `code`, whatever answer the caller got), all `orders`, all `trades`, the number of dropped rows of each as `…_forgotten`, `lists`, the rows of the `wallet`, `requests_while_banned`, `balances` of `sim`, `accounts` with the `balances` of each, `faults`; `futures` with its own `orders` and `trades`, `algo_orders`, `income`, `margin_changes`, `mark_prices`, and `accounts`, each with `wallet`, `balances`, `hedge_mode`, `multi_assets`, `credits_mode`, `fee_burn` and `positions` by symbol, whose `sides` has `BOTH`, `LONG` and `SHORT`. Each request, order and trade names its `account` |
//! | `POST /faults` | `{"faults": [FAULT, …]}`, all or none | `{"ids": […]}` |
//! | `GET /faults` | | `{"faults": […]}`, each with `seen` (matches) and `met` (matches that the fault affected) |
//! | `DELETE /faults[?name=N]` | | `{"forgotten": n}`, the number of deleted faults |
//! | `POST /fill` | `{"product"?, "account"?, "symbol", "order_id"?, "client_order_id"?, "quantity"?, "sor"?}`: fills a resting order at its own price, by default completely; with `sor` as an allocation | the order |
//! | `POST /price` | `{"product"?, "symbol", "price"}`, from half to twice the opening price: the market trades there; the quotes follow, resting orders on the way fill, and stops trigger | `{"last_price"}` |
//! | `POST /amend` | the order as for `/fill`, `"quantity"`, `"new_client_order_id"?`: reduces a resting spot order and changes its client order id | the order |
//! | `POST /expire` | the order as for `/fill` | the order |
//! | `POST /wipe` | `{"symbol"?, "restart_ids"?}`: removes all spot orders and trades without an event, also from the ledger | `{"symbols"}` |
//! | `POST /keys` | `{"account"?, "api_key"?, "permission"?, "wallet"?, "withdrawals"?}`: `trade`, `read_only` or `revoked`; whether the key reads the histories; whether `apiRestrictions` shows withdrawals | `{"api_keys"}` |
//! | `POST /order-count` | `{"account"?, "per_10_seconds"?, "per_day"?}`: sets the spot order counts of the current intervals | both counts |
//! | `POST /firewall` | `{"address"?, "block"}`: `nothing`, `websockets` (403), `location` (451) or `connections` | `{"block"}` |
//! | `GET /usage` | | the spot `weight` and the `futures_weight` of all addresses, and `requests` by endpoint, since the start |
//! | `POST /orders` | `{"product"?, "account"?, …}` with the parameters of `POST /api/v3/order`, `/api/v3/orderList/oco`, `/fapi/v1/order` or `/fapi/v1/algoOrder`: places an order for the account without a client | as there |
//! | `POST /deposit` | `{"product"?, "account"?, "asset", "amount"}`; a negative amount withdraws. It is in no history of spot, and `TRANSFER` in the income of futures, whose wallet also takes BNB | `{"balances"}` |
//! | `POST /wallet` | `{"account"?, "events"?, "kind", …}`, see below | `{"balances", "id"?}` |
//! | `POST /halt` | `{"product"?, "symbol"?, "status"?}`, by default all symbols and `HALT`; or `TRADING`, `BREAK`, `CANCEL_ONLY`, `DELISTED` | `{"symbols", "futures_symbols"}` |
//! | `POST /maintenance` | `{"on", "expire_orders"?, "close_connections"?}`: answers only status requests; expires all orders; closes all WebSockets | `{"maintenance"}` |
//! | `POST /settings` | any of `round_trip_ms`, `require_content_length`, `memory_lag_ms`, `database_lag_ms`, `clock_skew_ms`, `quoting`, `allow_self_trades`, `silent_subscriptions`, `fee_asset`, `waive_fees`, `quote_rounding`, `test_network`, `delist_schedule`, `reworded_refusals`, `deviations`, `pong_timeout_ms`, `weight_per_minute`, `requests_per_5_minutes`, `orders_per_10_seconds`, `orders_per_day`, `futures_weight_per_minute`, `futures_orders_per_10_seconds`, `futures_orders_per_minute`; `futures` with fields of [`FuturesRules`] | all settings |
//! | `POST /futures/account` | `{"account"?, "hedge_mode"?, "multi_assets"?, "credits_mode"?, "fee_burn"?, "symbol"?, "leverage"?, "margin_type"?}`, by default for all symbols; `CROSSED` or `ISOLATED` | the account as in the ledger |
//! | `POST /futures/margin` | `{"account"?, "symbol", "position_side"?, "amount"}`: adds margin to an isolated position; a negative amount takes some back | the account as in the ledger |
//! | `POST /futures/mark` | `{"symbol", "price"?}`: pins the mark price, or releases it | `{"mark_price"}` |
//! | `POST /futures/funding` | `{"symbol", "rate", "special"?}`: pays funding now; with `special` as `SPECIAL_FUNDING_FEE` | `{"mark_price"}` |
//! | `POST /futures/liquidate` | `{"account"?, "symbol", "position_side"?, "kind"?, "quantity"?, "price"?}`: closes a position by `liquidation` (the default), `adl` or `settlement` | the forced order |
//! | `POST /futures/trigger` | `{"account"?, "symbol"?, "algo_id"?, "client_algo_id"?, "fail"?}`: triggers a stop at any price, or lets its trigger fail | the algo order |
//! | `POST /futures/income` | `{"account"?, "type", "amount", "symbol"?, "tran_id"?, "events"?}`: books income of any type | `{"wallet"}` |
//! | `POST /futures/age` | `{"ms"}`: makes all orders, stops, trades and income older; the clock stays | `{"ms"}` |
//! | `POST /futures/expire-listen-key` | `{"account"?, "event"?}`: ends the key, with `listenKeyExpired` unless `event` is false | `{"listen_key"}` |
//!
//! `product` is `spot` (the default) or `futures`. `account` is `sim` by default.
//!
//! | `kind` of `/wallet` | fields | effect | `events` by default |
//! |---|---|---|---|
//! | `deposit` | `asset`, `amount`, `pending`? | credits the amount, unless it is pending | yes |
//! | `withdrawal` | `asset`, `amount`, `fee`?, `pending`? | debits amount and fee at once | yes |
//! | `settle` | `id`, `failed`? | credits a pending deposit, or refunds a withdrawal that has failed | yes |
//! | `dust` | `asset`, `amount`, `bnb`, `fee`? | exchanges the amount for `bnb`, which is net of the fee | no |
//! | `earn` | `asset`, `amount` | moves the amount to `LD` + asset, or back if it is negative; in no history | no |
//! | `reward` | `asset`, `amount` | credits the amount; in no history | no |
//! | `dividend` | `asset`, `amount` | credits the amount as a reward that `assetDividend` lists | yes |
//! | `transfer` | `type`, `asset`, `amount` | moves the amount between two wallets, such as `MAIN_UMFUTURE`; only those two have balances | yes |
//! | `convert` | `asset`, `amount`, `to_asset`, `to_amount` | exchanges one amount for the other, as Convert does | yes |
//!
//! `deviations` lists the rules of Binance that the exchange breaks: `ignore_recv_window`,
//! `replace_despite_failed_cancel`, `oco_cancel_leaves_leg`, `cancel_leaves_order` (once), `hidden_fee` and
//! `coarse_quote_amount`.
//!
//! # Faults
//! ```json
//! {"name": "lost answer", "on": "request", "match": {"method": "POST", "path": "/api/v3/order"}, "nth": 2, "count": 1,
//!  "chance": "0.5", "do": "drop_response"}
//! ```
//! `on` is `request` or `event` (of the user data stream). `match` lists the conditions: `method` and `path`,
//! or `ws_method`; `symbol`, `client_order_id`, `account`, `address`, `parameter` (a name that the request
//! has, or `name=value`); for an event `event`, `execution`, `symbol`, `client_order_id`. A new list matches
//! by its own client id and by those of its legs, a batch by any of its client ids. For `ALGO_UPDATE`,
//! `execution` is the status. The fault affects matches from the `nth` (default 1) on, `count` of them
//! (default 1, null for all), each with probability `chance`. If several faults match, only the first in the
//! list applies. `do` is the effect:
//!
//! | `do` of a request | executed | what the caller sees |
//! |---|---|---|
//! | `"drop_request"` | no | the connection closes |
//! | `"drop_response"` | yes | the connection closes |
//! | `{"hang": {"ms", "executed"}}` | as set | nothing, then the connection closes |
//! | `{"cut_body": {"after_bytes"}}` | yes | the head, part of the body, then the connection closes |
//! | `{"delay": {"before_ms"?, "after_ms"?}}` | after `before_ms`, if its timestamp is still valid | the answer, late |
//! | `{"answer": {"executed", "signal"?, "status"?, "code"?, "msg"?, "retry_after_s"?}}` | as set | a predefined answer ([`fault::Signal`]) or the given one; without a code, HTML |
//! | `{"engine_delay": {"ms", "answer": {"signal"?, …}, "answer_after_ms"?}}` | `ms` later | `answer`, with the fields of the row above, at once or after `answer_after_ms` |
//! | `"close"` | yes | the answer, then the connection closes |
//! | `{"redirect": {"status", "location"}}` | no | a redirect |
//! | `{"rewrite": {"where"?, "set"?, "remove"?}}` | yes | the answer with other fields ([`fault::Rewrite`]) |
//!
//! `engine_delay` simulates an order that appears after its window. The exchange checks signature, timestamp,
//! parameters, filters and order limits when the request arrives, and answers a refusal at once. The engine
//! executes the request `ms` later and does not check the timestamp again. Until then no query, listing or
//! stream shows it, and its `executed_ms` in the ledger is null. This works for every request that places or
//! cancels orders; others are answered as usual.
//!
//! Every 429 and 418 says when to retry: in the header `Retry-After`, over WebSocket in
//! `error.data.retryAfter`. If a script has no `retry_after_s`, that is the end of the minute (of ten seconds
//! for `too_many_orders`), and 120 seconds for `banned`. A scripted 418 is a real ban: until it ends, this
//! product answers the address with nothing else, no fault affects its requests, and its connections to the
//! WebSocket API are closed. `requests_while_banned` in the ledger counts requests of any kind, and
//! connections to the WebSocket API, from an address during its ban.
//!
//! `do` of an event: `"lose"`, `"duplicate"`, `"reorder"` (after the next one), `{"delay": {"ms"}}`,
//! `"close_stream"`, `{"rewrite": {…}}`.

pub mod amount;
mod api;
mod candle;
mod deviation;
pub mod engine;
pub mod fault;
pub mod identity;
mod journal;
mod ledger;
pub mod limits;
mod market_maker;
pub mod memory;
mod network;
mod params;
mod random;
mod rate;
mod refusal;
mod server;
mod signature;
mod venue;
mod view;
mod wallet;
mod wire_enum;

pub use engine::{FuturesRules, SilentStreams};
pub use journal::{Journal, JournalError, Storage};
pub use market_maker::Quoting;
pub use network::Network;
pub use rate::RateLimits;
pub use server::{Clock, Connection, Socket, serve, serve_venue};
pub use venue::{Arrival, Body, Call, Frame, FuturesAccount, MarketConfig, Options, Reply, Venue};
