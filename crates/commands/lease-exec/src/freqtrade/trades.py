"""Runs the query in its argument for each line of its input, and prints the rows or the error as one line of JSON.

The URL of the database is in a variable, because it has a password.
"""

import json
import os
import sys

from sqlalchemy import create_engine, text

engine = create_engine(os.environ["TENURE_DB_URL"], pool_size=1, pool_pre_ping=True)
for _ in sys.stdin:
    try:
        with engine.connect() as connection:
            print(json.dumps({"Ok": [list(row) for row in connection.execute(text(sys.argv[1]))]}, default=float), flush=True)
    except Exception as error:
        print(json.dumps({"Err": str(error).partition("\n")[0]}), flush=True)
