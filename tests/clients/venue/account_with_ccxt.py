"""Reads the balances and trades of an account at the simulated exchange with ccxt.

Arguments: the address of the exchange, and the API key and secret of the account. Prints a line of JSON:
{"balances": {ASSET: TOTAL}, "trades": ["SYMBOL ID QUANTITY PRICE"]}.
"""

import json
import sys
from decimal import Decimal

import ccxt


def plain(number: str) -> str:
    return format(Decimal(number).normalize(), "f")


exchange, key, secret = sys.argv[1:]
options = {"fetchMarkets": {"types": ["spot"]}, "recvWindow": 60000}
client = ccxt.binance({"apiKey": key, "secret": secret, "enableRateLimit": False, "options": options})
client.number = str
for name, url in client.urls["api"].items():
    client.urls["api"][name] = f"http://{exchange}/" + str(url).partition("binance.com/")[2]
client.load_time_difference()

balances = {asset: plain(total) for asset, total in client.fetch_balance()["total"].items()}
trades = [
    f"{market['id']} {trade['id']} {plain(trade['amount'])} {plain(trade['price'])}"
    for symbol, market in client.load_markets().items()
    for trade in client.fetch_my_trades(symbol)
]
print(json.dumps({"balances": balances, "trades": trades}))
