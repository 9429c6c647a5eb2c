"""Limits and timeouts of this package. Durations are in seconds."""

# Default timeout of a call with all its retries. A node waits for a leader and for an outcome for less.
CALL_TIMEOUT = 12.0

# The cluster remembers a request id for 30 s. A call must not be repeated for longer.
CALL_TIMEOUT_MAX = 25.0

# Silence after which another node is asked as well.
HEDGE_AFTER = 0.5

# Pause before a node that has failed a call is asked again, and between two openings of a watch.
RETRY_PAUSE = 0.1

# Time for a node to confirm a quorum, and for its whole answer.
QUORUM_WAIT_MS = 500
PROBE_TIMEOUT = 2.0

# Timeout of a connection attempt, and the longest pause between two.
CONNECT_TIMEOUT_MS = 1500
RECONNECT_PAUSE_MIN_MS = 100
RECONNECT_PAUSE_MAX_MS = 1000

# A connection whose other end vanished silently is noticed after twice this time.
KEEPALIVE_MS = 2000

# A refusal with many reasons can exceed the default of 8 KiB.
TRAILER_BYTES_MAX = 1 << 20

# A shorter lease leaves no time to renew it.
TTL_MIN = 1.0

# Fraction of the TTL that is reserved for the drift of the cluster's clocks and of the local one.
DRIFT = 0.002

# Longest timeout of one attempt to acquire or renew a lease. It is also at most a third of the TTL.
LEASE_CALL_TIMEOUT_MAX = 5.0

# A standby announces itself this often. The nodes list it for three times as long.
STAND_BY_INTERVAL = 2.0

# A busy machine can stop any program for a shorter time than this.
WATCHDOG_MIN = 1.0

# A node answers the report of a holder after this time. A report goes to the next node too after the second, and fails after the third.
REPORT_INTERVAL = 2.0
REPORT_HEDGE_AFTER = 2.5
REPORT_TIMEOUT = 8.0

# The report of a hang can delay the release for this time.
HANG_REPORT_TIMEOUT = 0.3

# Pause after a failed attempt to acquire a lease.
ACQUIRE_PAUSE = 0.5

# The exit of a process starts no further release after this time, so that an outage does not delay it once for each lease.
EXIT_RELEASE_TIME = 5.0

# Time for which an order waits for the reconciliation that follows a failover.
FAILOVER_HOLD = 5.0

# Shortest and longest pause before a held order is submitted again. Each submission is a write.
HOLD_PAUSE_MIN = 0.05
HOLD_PAUSE_MAX = 1.0

# `Order.wait` reads its order this often: a status that changes only with time causes no message of a watch.
ORDER_READ_INTERVAL = 2.0

# For this time, the response to a change of an order can replace the first read of `Order.wait`.
RESPONSE_AGE_MAX = 0.01

# `Order.wait` then reads its order after this time, because the node that has responded may have failed since.
FIRST_READ_AFTER = 0.1

# A watch that has shown progress and is then silent for this long is opened at another node.
WATCH_SILENCE_MAX = 15.0

# Messages that a watch reads ahead. Beyond them, backpressure stops the node.
WATCH_BUFFER = 64

# The watch of `Order.wait` ends after this many messages without a wait: more would cost more than a new watch. A node reports progress every
# 5 s, so an idle watch ends after 40 s.
IDLE_MESSAGES_MAX = 8

# That watch keeps the last change of this many orders for waits that have not begun. The wait for an older one reads it.
RECENT_ORDERS_MAX = 256

# Longest delay of a fork by the end of that watch. It needs no answer from a node.
WATCH_END_TIMEOUT = 1.0

# Largest page of a list of orders.
PAGE_SIZE_MAX = 1000

# Digits of an amount, before or after the point. The cluster's limit is lower; this one bounds the text of `Decimal("1e999999")`.
AMOUNT_DIGITS_MAX = 40

# Longest sleep before the clock is read again. Timers stand still while the machine is suspended.
CLOCK_CHECK_INTERVAL = 0.1

# A wrapped ccxt exchange reads an order at most this often after its cancel, or if it cannot rest. An exchange answers before its engine acts.
READS_BACK_MAX = 3
READ_BACK_PAUSE_MS = 200

# Fills in one report. With its other facts that stays within the 32 of a request.
REPORTED_FILLS_MAX = 25

# Trades on the shortest full page that an exchange returns.
TRADES_PAGE_MIN = 50

# Decimals of an amount in the cluster.
DECIMALS_MAX = 18

# Characters of an exchange's message that a report repeats.
REPORTED_REASON_CHARS_MAX = 200

# The lists of an exchange are read from this long before an order, because its clock can be behind the cluster's.
CLOCK_DIFFERENCE_MS_MAX = 60_000

# An order whose authorisation had an unknown outcome is looked for during this time. A request expires after 30 s, and a hold adds 5 s.
LATE_AUTHORIZATION_MAX = 40.0
