"""A strategy on NautilusTrader 1, for `--preset nautilus`. `drive.py` has its commands."""

import os
import threading
from concurrent.futures import Future

from drive import QUANTITY, RESTING_PRICE, drive
from nautilus_trader.adapters.binance import (
    BINANCE,
    BinanceDataClientConfig,
    BinanceExecClientConfig,
    BinanceLiveDataClientFactory,
    BinanceLiveExecClientFactory,
)
from nautilus_trader.config import InstrumentProviderConfig, LiveExecEngineConfig, LoggingConfig, StrategyConfig, TradingNodeConfig
from nautilus_trader.live.node import TradingNode
from nautilus_trader.model.enums import OrderSide
from nautilus_trader.model.identifiers import InstrumentId
from nautilus_trader.trading.strategy import Strategy

BTC = InstrumentId.from_str("BTCUSDT.BINANCE")


class Buyer(Strategy):
    def on_start(self):
        self.answers = {}
        self.subscribe_quote_ticks(BTC)
        threading.Thread(target=drive, args=[self.buy, self.known], daemon=True).start()

    def buy(self, is_resting):
        """Returns whether the order was accepted."""
        instrument, answer = self.cache.instrument(BTC), Future()
        terms = (BTC, OrderSide.BUY, instrument.make_qty(QUANTITY))
        order = self.order_factory.limit(*terms, instrument.make_price(RESTING_PRICE)) if is_resting else self.order_factory.market(*terms)
        self.answers[order.client_order_id] = answer
        node.get_event_loop().call_soon_threadsafe(self.submit_order, order)
        return answer.result()

    def on_order_accepted(self, event):
        self.answers.pop(event.client_order_id, Future()).set_result(True)

    def on_order_rejected(self, event):
        self.answers.pop(event.client_order_id, Future()).set_result(False)

    def known(self):
        orders = {str(it.venue_order_id): (it.is_open, float(it.filled_qty)) for it in self.cache.orders() if it.venue_order_id}
        fees = sum(float(fee) for position in self.cache.positions() for fee in position.commissions() if fee.currency.code == "BTC")
        return orders, float(self.portfolio.net_position(BTC)) + fees


http, instruments = os.environ["TENURE_EXCHANGE_URL"], InstrumentProviderConfig(load_ids=frozenset([BTC]))
data = BinanceDataClientConfig(base_url_http=http, base_url_ws=os.environ["TENURE_EXCHANGE_STREAM_URL"], instrument_provider=instruments)
execution = BinanceExecClientConfig(
    base_url_http=http,
    base_url_ws=os.environ["TENURE_EXCHANGE_WS_API_URL"],
    base_url_ws_stream=os.environ["TENURE_EXCHANGE_STREAM_URL"],
    instrument_provider=instruments,
)
logging = LoggingConfig(log_level="OFF", log_level_file="INFO", log_file_name="nautilus")
# Binance Spot reports no positions. With the default, a standby would book its position to zero.
engine = LiveExecEngineConfig(generate_missing_orders=False)
clients = {"data_clients": {BINANCE: data}, "exec_clients": {BINANCE: execution}}
node = TradingNode(TradingNodeConfig(logging=logging, exec_engine=engine, timeout_post_stop=0, **clients))
node.trader.add_strategy(Buyer(StrategyConfig(external_order_claims=[BTC])))
node.add_data_client_factory(BINANCE, BinanceLiveDataClientFactory)
node.add_exec_client_factory(BINANCE, BinanceLiveExecClientFactory)
node.build()
node.run()
