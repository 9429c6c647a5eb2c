"""The bridge through which a node reads an exchange with ccxt. It needs the extra `ccxt` of this package.

    python -m tenure.bridge --exchange bybit --socket /run/bridge.sock --key main=/etc/keys/main

It serves the protocol of proto/tenure/bridge/v1, keeps no state, and never places or cancels an order. docs/ccxt.md explains its use.

Read in this order: `_service` (the calls), `_session` (one instance of ccxt), `_account` (the reads of an account), `_paging` (lists without
gaps), `_rows` (conversions), `_damage` (rows that ccxt cannot parse), `_dialects`, `_ledgers` and `_profits` (what ccxt does not unify), `_keys`.
"""
