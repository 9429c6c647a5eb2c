"""Loads the configuration and the strategy of `freqtrade ARGUMENTS`, and prints them as JSON. It starts no bot.

The keys are the fields of `Configuration` in configuration.rs. It fails only if this Freqtrade has another interface.
"""

import json
import logging
import logging.handlers
import os
import sys
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from freqtrade.commands import Arguments
from freqtrade.configuration import Configuration, validate_config_consistency
from freqtrade.exceptions import FreqtradeException
from freqtrade.resolvers import StrategyResolver
from sqlalchemy.engine import make_url

Json = dict[str, Any]


def inspect(arguments: list[str]) -> Json:
    try:
        config = Configuration(Arguments(arguments).get_parsed_arg(), None).get_config()
    except FreqtradeException as error:
        return {"unread": first_line(error)}

    strategy = load_strategy(config)

    # Flags and the strategy can set these too.
    effective = {key: config[key] for key in ("dry_run", "strategy", "timeframe", "order_types") if key in config}
    settings = config["original_config"] | effective | {"db_url": escaped(config["db_url"])}
    return strategy | {"settings": settings, "files": config["config_files"] + strategy["files"]}


def load_strategy(config: Json) -> Json:
    # Only a warning has the reason why a file cannot be imported.
    warnings = logging.handlers.BufferingHandler(capacity=1000)
    logging.getLogger().handlers = [warnings]
    try:
        strategy = StrategyResolver.load_strategy(config)
        validate_config_consistency(config)
    except Exception as error:
        causes = [record.getMessage() for record in warnings.buffer if record.name.endswith("iresolver")]
        directories = [Path(config["user_data_dir"], "strategies"), *map(Path, filter(None, [config.get("strategy_path")]))]
        return {"fault": causes[-1] if causes else first_line(error), "files": [file for it in directories for file in it.glob("*.py")]}

    # A strategy can import the modules beside it, and has its parameters in a file of its own name.
    own = Path(strategy.__file__)
    modules = [Path(file) for module in list(sys.modules.values()) if isinstance(file := getattr(module, "__file__", None), str)]
    imported = sorted({file for file in modules if file.is_relative_to(own.parent) and "site-packages" not in file.parts} - {own})
    files = [own, own.with_suffix(".json"), *imported]
    return {"files": files, "code": "".join(file.read_text("utf-8", "replace") for file in files if file.is_file())}


def escaped(db_url: str) -> str:
    """Escapes the path of an SQLite database, because the versions of SQLAlchemy differ in what a `%` means."""
    if not db_url.startswith("sqlite"):
        return db_url
    url = make_url(db_url)
    return f"sqlite:///{quote(url.database or '')}?{urlencode(url.query, doseq=True)}"


def first_line(error: Exception) -> str:
    """The other lines can quote secrets of the configuration."""
    return str(error).partition("\n")[0] or type(error).__name__


# A strategy can print, and Freqtrade would log to the file of the running bot.
result = os.fdopen(os.dup(1), "w")
os.dup2(2, 1)
logging.disable(logging.INFO)

# Freqtrade allows `Infinity`, which JSON lacks.
json.dump(json.loads(json.dumps(inspect(sys.argv[1:]), default=str), parse_constant=str), result)
result.flush()

# A thread of the strategy must not keep this process alive.
os._exit(0)
