"""Reads the balances and trades of an account at the simulated exchange with ccxt.

Arguments: the addresses of the exchange and of its control, and the name of the account. Prints a line of JSON:
{"balances": {ASSET: TOTAL}, "trades": ["SYMBOL ID QUANTITY PRICE"]}.
"""

import json
import sys
from decimal import Decimal
from urllib.request import urlopen

import ccxt


def plain(number: str) -> str:
    return format(Decimal(number).normalize(), "f")


exchange, control, account = sys.argv[1:]
key = next(it for it in json.load(urlopen(f"http://{control}/identity"))["accounts"] if it["account"] == account)
options = {"fetchMarkets": {"types": ["spot"]}}
client = ccxt.binance({"apiKey": key["api_key"], "secret": key["secret"], "enableRateLimit": False, "options": options})
client.number = str
for name, url in client.urls["api"].items():
    client.urls["api"][name] = f"http://{exchange}/" + str(url).partition("binance.com/")[2]

balances = {asset: plain(total) for asset, total in client.fetch_balance()["total"].items()}
trades = [
    f"{market['id']} {trade['id']} {Decimal(trade['amount']):.8f} {Decimal(trade['price']):.8f}"
    for symbol, market in client.load_markets().items()
    for trade in client.fetch_my_trades(symbol)
]
print(json.dumps({"balances": balances, "trades": sorted(trades)}))
