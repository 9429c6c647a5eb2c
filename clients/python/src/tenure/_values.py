"""Orders, positions, balances, margins and leases as values. Amounts are `Decimal`, and enums are their names in upper case."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timezone
from decimal import Decimal
from typing import Any, Literal, TypeAlias, cast, get_args

from tenure._limits import AMOUNT_DIGITS_MAX
from tenure.v1 import account_pb2, common_pb2, lease_pb2, order_pb2

Amount: TypeAlias = Decimal | str | int
Side: TypeAlias = Literal["BUY", "SELL"]
OrderType: TypeAlias = Literal["LIMIT", "LIMIT_MAKER", "MARKET", "STOP_LOSS", "STOP_LOSS_LIMIT", "TAKE_PROFIT", "TAKE_PROFIT_LIMIT"]
TimeInForce: TypeAlias = Literal["GTC", "IOC", "FOK"]
SelfTradePrevention: TypeAlias = Literal["NONE", "EXPIRE_MAKER", "EXPIRE_TAKER", "EXPIRE_BOTH", "DECREMENT", "TRANSFER"]
PositionSide: TypeAlias = Literal["BOTH", "LONG", "SHORT"]
WorkingType: TypeAlias = Literal["CONTRACT_PRICE", "MARK_PRICE"]
MarginType: TypeAlias = Literal["CROSS", "ISOLATED"]
ForcedCause: TypeAlias = Literal["LIQUIDATION", "ADL", "SETTLEMENT"]
AmendmentState: TypeAlias = Literal["PENDING", "UNKNOWN", "APPLIED", "NOT_APPLIED"]
Mode: TypeAlias = Literal["NORMAL", "REDUCE_ONLY", "CANCEL_ONLY", "HALTED"]
OpenStatus: TypeAlias = Literal["SUBMITTING", "SUBMIT_UNKNOWN", "OPEN", "PARTIALLY_FILLED", "PENDING_CANCEL"]
ClosedStatus: TypeAlias = Literal["DENIED", "FILLED", "CANCELED", "EXPIRED", "REJECTED", "NEVER_PLACED"]
OrderStatus: TypeAlias = Literal["INTENT", OpenStatus, ClosedStatus]

_CLOSED_STATUSES = frozenset(get_args(ClosedStatus))

# `Decimal` accepts more: it reads "0_001" as 1.
_PLAIN_DECIMAL = re.compile(r"-?([0-9]+(\.[0-9]*)?|\.[0-9]+)")


class Names:
    """Converts between the numbers of a protobuf enum and its names without their prefix."""

    def __init__(self, field: str, enum: Any, prefix: str) -> None:
        self._field = field
        self._numbers = {name.removeprefix(prefix): number for name, number in enum.items() if number}
        self._names = {number: name for name, number in self._numbers.items()}

    def number(self, name: str | None) -> Any:
        if name is None:
            return 0
        if name.upper() not in self._numbers:
            raise ValueError(f"{self._field} {name!r} is none of {', '.join(self._numbers)}")
        return self._numbers[name.upper()]

    def name(self, number: int) -> str | None:
        """Returns None for an unset field, and the number as text for a value of a newer version."""
        return self._names.get(number, str(number)) if number else None


SIDES = Names("side", order_pb2.Side, "SIDE_")
ORDER_TYPES = Names("type", order_pb2.OrderType, "ORDER_TYPE_")
TIMES_IN_FORCE = Names("time_in_force", order_pb2.TimeInForce, "TIME_IN_FORCE_")
SELF_TRADE_PREVENTIONS = Names("self_trade_prevention", order_pb2.SelfTradePrevention, "SELF_TRADE_PREVENTION_")
POSITION_SIDES = Names("position_side", common_pb2.PositionSide, "POSITION_SIDE_")
WORKING_TYPES = Names("working_type", order_pb2.WorkingType, "WORKING_TYPE_")
MARGIN_TYPES = Names("margin_type", common_pb2.MarginType, "MARGIN_TYPE_")
FORCED_CAUSES = Names("forced", order_pb2.ForcedCause, "FORCED_CAUSE_")
AMENDMENT_STATES = Names("state", order_pb2.AmendmentState, "AMENDMENT_STATE_")
STATUSES = Names("status", order_pb2.OrderStatus, "ORDER_STATUS_")
UNKNOWN_CAUSES = Names("unknown", order_pb2.UnknownCause, "UNKNOWN_CAUSE_")
CANCEL_OUTCOMES = Names("cancel", order_pb2.CancelOutcome, "CANCEL_OUTCOME_")
MODES = Names("mode", common_pb2.TradingMode, "TRADING_MODE_")
SCOPES = Names("scope", common_pb2.Scope, "SCOPE_")


def amount_text(field: str, amount: Amount | None) -> str | None:
    """Returns an amount as the API takes it. Refuses a float: 0.1 + 0.2 is not the quantity that its author meant."""
    if amount is None:
        return None
    if isinstance(amount, bool) or not isinstance(amount, Amount):
        raise TypeError(f"{field} must be a Decimal, a str or an int, not the {type(amount).__name__} {amount!r}")

    if isinstance(amount, str) and not _PLAIN_DECIMAL.fullmatch(amount):
        raise ValueError(f"{field} {amount!r} is not plain decimal text such as '0.001'")

    number = Decimal(amount)
    if not number.is_finite() or abs(number.adjusted()) >= AMOUNT_DIGITS_MAX:
        raise ValueError(f"{field} {amount!r} is not a decimal number of at most {AMOUNT_DIGITS_MAX} digits")

    # A product of decimals can have more trailing zeros than the cluster has digits.
    text = format(number, "f")
    return text.rstrip("0").removesuffix(".") if "." in text else text


@dataclass(frozen=True)
class Fill:
    """A trade of an order. `bust` means that the exchange has reversed the trade.

    Two fills of one trade are equal, and a `set` keeps one. Commission, `maker`, `time` and `realized_profit`, which only
    futures have, can come later, so they are not compared.
    """

    trade_id: str
    quantity: Decimal
    price: Decimal
    commission: Decimal | None = field(default=None, compare=False)
    commission_asset: str | None = field(default=None, compare=False)
    maker: bool | None = field(default=None, compare=False)
    time: datetime | None = field(default=None, compare=False)
    bust: bool = False
    realized_profit: Decimal | None = field(default=None, compare=False)

    @classmethod
    def _of(cls, fill: order_pb2.Fill) -> "Fill":
        return cls(
            trade_id=fill.trade_id,
            quantity=Decimal(fill.quantity),
            price=Decimal(fill.price),
            commission=_decimal(fill.commission),
            commission_asset=fill.commission_asset or None,
            maker=fill.maker if fill.HasField("maker") else None,
            time=_time(fill.time_ms),
            bust=fill.bust,
            realized_profit=_decimal(fill.realized_profit),
        )

    def _message(self) -> order_pb2.Fill:
        return order_pb2.Fill(
            trade_id=self.trade_id,
            quantity=amount_text("quantity", self.quantity) or "",
            price=amount_text("price", self.price) or "",
            commission=amount_text("commission", self.commission),
            commission_asset=self.commission_asset,
            maker=self.maker,
            time_ms=round(self.time.timestamp() * 1000) if self.time else None,
            bust=self.bust,
            realized_profit=amount_text("realized_profit", self.realized_profit),
        )


@dataclass(frozen=True)
class PositionMargin:
    """The exchange's figures for a futures position at `time`. Without a `liquidation_price`, no price liquidates it."""

    entry_price: Decimal
    mark_price: Decimal
    margin: Decimal
    maintenance_margin: Decimal
    leverage: int
    margin_type: MarginType
    liquidation_price: Decimal | None
    liquidation_distance_bps: int | None
    time: datetime | None

    @classmethod
    def _of(cls, margin: account_pb2.PositionMargin) -> "PositionMargin":
        return cls(
            entry_price=Decimal(margin.entry_price or 0),
            mark_price=Decimal(margin.mark_price or 0),
            margin=Decimal(margin.margin or 0),
            maintenance_margin=Decimal(margin.maintenance_margin or 0),
            leverage=margin.leverage,
            margin_type=cast(MarginType, MARGIN_TYPES.name(margin.margin_type)),
            liquidation_price=_decimal(margin.liquidation_price),
            liquidation_distance_bps=margin.liquidation_distance_bps if margin.HasField("liquidation_distance_bps") else None,
            time=_time(margin.at_ms),
        )


@dataclass(frozen=True)
class Position:
    """The position of a strategy in one symbol, or that of the whole account if `strategy` is None.

    `quantity` is bought less sold, after fees. `open_buy` and `open_sell` can still be filled; unknown orders count. `cost`,
    `price` and `profit` are in the quote asset, and None until the symbol has a price.

    In hedge mode LONG and SHORT are two positions. Only futures have `funding`, and only their open positions a `margin`.

    `covered_quantity` is the part that confirmed stop-loss orders would close, and `stop_price` the nearest of their triggers.
    `covered_by` says whose they are: "bot", "stand-in", "safety" or "outside".
    """

    account: str
    strategy: str | None
    symbol: str
    quantity: Decimal
    open_buy: Decimal
    open_sell: Decimal
    cost: Decimal | None
    price: Decimal | None
    profit: Decimal | None
    fees: Mapping[str, Decimal]
    position_side: PositionSide = "BOTH"
    funding: Decimal | None = None
    margin: PositionMargin | None = None
    covered_quantity: Decimal | None = None
    stop_price: Decimal | None = None
    covered_by: tuple[str, ...] = ()

    @classmethod
    def _of(cls, position: account_pb2.Position) -> "Position":
        return cls(
            account=position.account,
            strategy=position.strategy or None,
            symbol=position.symbol,
            quantity=Decimal(position.quantity or 0),
            open_buy=Decimal(position.open_buy or 0),
            open_sell=Decimal(position.open_sell or 0),
            cost=_decimal(position.cost),
            price=_decimal(position.price),
            profit=_decimal(position.profit),
            fees={asset: Decimal(fee) for asset, fee in position.fees.items()},
            position_side=_position_side(position.position_side),
            funding=_decimal(position.funding),
            margin=PositionMargin._of(position.margin) if position.HasField("margin") else None,
            covered_quantity=_decimal(position.covered_quantity),
            stop_price=_decimal(position.stop_price),
            covered_by=tuple(position.covered_by),
        )


@dataclass(frozen=True)
class PositionView:
    """A position as its bot knows it, for `Strategy.set_view`.

    `quantity` is below zero if it is short. `close_price` is the price at which the bot will close it at a loss; without one it gets
    no safety stop. `open_buy` and `open_sell` are the bot's open orders, whose fills `quantity` lacks.
    """

    symbol: str
    quantity: Amount
    close_price: Amount | None = None
    open_buy: Amount = 0
    open_sell: Amount = 0
    position_side: PositionSide = "BOTH"

    def _message(self) -> lease_pb2.PositionView:
        return lease_pb2.PositionView(
            symbol=self.symbol,
            position_side=POSITION_SIDES.number(self.position_side),
            quantity=amount_text("quantity", self.quantity) or "",
            open_buy=amount_text("open_buy", self.open_buy) or "",
            open_sell=amount_text("open_sell", self.open_sell) or "",
            close_price=amount_text("close_price", self.close_price),
        )


@dataclass(frozen=True)
class Balance:
    """The balance of one asset: `expected` by the log, and `actual` at the exchange. `state` is `agrees` if they are equal."""

    account: str
    asset: str
    expected: Decimal
    actual: Decimal
    state: str

    @classmethod
    def _of(cls, balance: account_pb2.Balance) -> "Balance":
        return cls(balance.account, balance.asset, Decimal(balance.expected or 0), Decimal(balance.actual or 0), balance.state)


@dataclass(frozen=True)
class AccountMargin:
    """The exchange's figures for a futures account at `time`. Below `maintenance_margin`, its `margin_balance` is liquidated."""

    account: str
    asset: str
    margin_balance: Decimal
    maintenance_margin: Decimal
    available: Decimal
    time: datetime | None

    @classmethod
    def _of(cls, margin: account_pb2.AccountMargin) -> "AccountMargin":
        amounts = (Decimal(margin.margin_balance), Decimal(margin.maintenance_margin), Decimal(margin.available))
        return cls(margin.account, margin.asset, *amounts, _time(margin.at_ms))


@dataclass(frozen=True)
class Amendment:
    """A change of an order's size. `quantity` includes fills, and `reason` says why it is NOT_APPLIED."""

    state: AmendmentState
    quantity: Decimal
    price: Decimal
    reason: str | None

    @classmethod
    def _of(cls, amendment: order_pb2.Amendment) -> "Amendment":
        state = cast(AmendmentState, AMENDMENT_STATES.name(amendment.state))
        return cls(state, Decimal(amendment.quantity), Decimal(amendment.price), amendment.reason or None)


@dataclass(frozen=True)
class LeaseState:
    """A lease as the cluster shows it. A free one has no holder. `remaining` is in seconds. A watch shows no `standbys`."""

    name: str
    holder: str | None
    token: int | None
    remaining: float | None
    standbys: tuple[str, ...]

    @classmethod
    def _of(cls, lease: lease_pb2.Lease) -> "LeaseState":
        return cls(
            name=lease.name,
            holder=lease.holder if lease.HasField("holder") else None,
            token=lease.token if lease.HasField("token") else None,
            remaining=lease.remaining_ms / 1000 if lease.HasField("remaining_ms") else None,
            standbys=tuple(standby.holder for standby in lease.standbys),
        )


class OrderValue:
    """A view of an `Order` message. A field is converted when it is read, so an order costs nothing for those that are not."""

    def __init__(self, message: order_pb2.Order, existing: bool) -> None:
        self.message = message
        self.existing = existing

    @property
    def order_id(self) -> int:
        return self.message.order_id

    @property
    def key(self) -> str:
        """The idempotency key."""
        return self.message.key

    @property
    def client_order_id(self) -> str:
        """The id that the cluster gives the order at the exchange."""
        return self.message.client_order_id

    @property
    def venue_order_id(self) -> str | None:
        """The exchange's own id."""
        return self.message.venue_order_id or None

    @property
    def serial(self) -> int:
        """The sequence number of the last change."""
        return self.message.serial

    @property
    def account(self) -> str:
        return self.message.account

    @property
    def strategy(self) -> str:
        return self.message.strategy

    @property
    def symbol(self) -> str:
        return self.message.symbol

    @property
    def side(self) -> Side:
        return cast(Side, SIDES.name(self.message.side))

    @property
    def type(self) -> OrderType:
        return cast(OrderType, ORDER_TYPES.name(self.message.type))

    @property
    def time_in_force(self) -> TimeInForce | None:
        return cast(TimeInForce | None, TIMES_IN_FORCE.name(self.message.time_in_force))

    @property
    def quantity(self) -> Decimal:
        return Decimal(self.message.quantity or 0)

    @property
    def price(self) -> Decimal | None:
        return _decimal(self.message.price)

    @property
    def stop_price(self) -> Decimal | None:
        return _decimal(self.message.stop_price)

    @property
    def position_side(self) -> PositionSide:
        return _position_side(self.message.position_side)

    @property
    def working_type(self) -> WorkingType | None:
        return cast(WorkingType | None, WORKING_TYPES.name(self.message.working_type))

    @property
    def close_position(self) -> bool:
        """Whether the stop closes the whole position. Its `quantity` is 0 then."""
        return self.message.close_position

    @property
    def price_protect(self) -> bool:
        return self.message.price_protect

    @property
    def expires_with_position(self) -> bool:
        return self.message.expires_with_position

    @property
    def expires_at_ms(self) -> int | None:
        """The time at which the exchange expires the order, in milliseconds since 1970."""
        return self.message.expires_at_ms or None

    @property
    def external_client_order_id(self) -> str | None:
        """The client order id that another program has given an external order."""
        return self.message.external_client_order_id or None

    @property
    def former_order_id(self) -> str | None:
        """The id that an adopted order had at the exchange, or in the cluster before a restore."""
        return self.message.former_order_id or None

    @property
    def venue_stop_id(self) -> str | None:
        """The exchange's id of a stop on futures. It has a `venue_order_id` only once it has `triggered`."""
        return self.message.venue_stop_id or None

    @property
    def triggered(self) -> bool:
        return self.message.triggered

    @property
    def forced(self) -> ForcedCause | None:
        """The cause, if the exchange itself has placed the order."""
        return cast(ForcedCause | None, FORCED_CAUSES.name(self.message.forced))

    @property
    def amendment(self) -> Amendment | None:
        """The last amendment. Once it is applied, `quantity` and `price` are the amended ones."""
        return Amendment._of(self.message.amendment) if self.message.HasField("amendment") else None

    @property
    def status(self) -> OrderStatus:
        return cast(OrderStatus, STATUSES.name(self.message.status))

    @property
    def reason(self) -> str | None:
        """The cause of a denial, a rejection or an unresolved status."""
        return self.message.reason or None

    @property
    def filled_quantity(self) -> Decimal:
        return Decimal(self.message.filled_quantity or 0)

    @property
    def average_price(self) -> Decimal | None:
        return _decimal(self.message.average_price)

    @property
    def timestamp_ms(self) -> int | None:
        """On a direct account: the timestamp to sign."""
        return self.message.timestamp_ms or None

    @property
    def window_ms(self) -> int | None:
        """On a direct account: how long after `timestamp_ms` the exchange may accept the request."""
        return self.message.window_ms or None

    @property
    def is_closed(self) -> bool:
        """Whether the status is final: FILLED, CANCELED, EXPIRED, REJECTED, NEVER_PLACED or DENIED."""
        return self.status in _CLOSED_STATUSES

    @property
    def flags(self) -> frozenset[str]:
        """Further facts, such as `fills_pending` or `orphaned`."""
        return frozenset(self.message.flags)

    @property
    def fills(self) -> tuple[Fill, ...]:
        """All trades of the order so far."""
        return tuple(Fill._of(fill) for fill in self.message.fills)

    @property
    def fees(self) -> Mapping[str, Decimal]:
        """The fees of the fills, by asset."""
        return {asset: Decimal(fee) for asset, fee in self.message.fees.items()}

    def __eq__(self, other: object) -> bool:
        return isinstance(other, OrderValue) and self.message == other.message

    def __hash__(self) -> int:
        return hash((self.order_id, self.serial))

    def __repr__(self) -> str:
        terms = f"{self.side} {self.quantity} {self.symbol} {self.type}" + (f" at {self.price}" if self.price else "")
        return f"<Order {self.order_id}: {terms}, {self.status}, filled {self.filled_quantity}, key {self.key}>"


def _decimal(text: str) -> Decimal | None:
    return Decimal(text) if text else None


def _position_side(number: int) -> PositionSide:
    return cast(PositionSide, POSITION_SIDES.name(number) or "BOTH")


def _time(time_ms: int) -> datetime | None:
    return datetime.fromtimestamp(time_ms / 1000, timezone.utc) if time_ms else None
