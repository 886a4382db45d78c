"""Runs the service on loopback, with a node and a PostgreSQL whose data is deleted at the end. `run` calls this."""

import os
import signal
import sys

import local_postgres
import uvicorn
from tidemark_client.testing import Server

SIGNALS = signal.SIGINT, signal.SIGTERM, signal.SIGHUP


def stop(*_: object) -> None:
    """Leaves the `with` block of `main`. A second Ctrl-C must not interrupt the cleanup."""
    for number in SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    sys.exit()


def main() -> None:
    """Serves until it gets a signal."""
    port = os.environ.get("PORT") or "8000"
    if not port.isdecimal() or int(port) > 65535:
        sys.exit(f"PORT is {port!r}, but must be a number up to 65535")
    signal.signal(signal.SIGINT, stop)
    signal.signal(signal.SIGTERM, stop)
    # uvicorn would not shut down in order when the terminal closes.
    signal.signal(signal.SIGHUP, lambda *_: signal.raise_signal(signal.SIGTERM))
    # They would be the credentials of another cluster.
    for name in [name for name in os.environ if name.startswith("TIDEMARK_")]:
        del os.environ[name]

    with local_postgres.server() as (_, database_url), Server() as node:
        addresses = {"TIDEMARK_URL": node.address, "DATABASE_URL": database_url}
        os.environ.update(addresses)
        print(*(f"{name}={value}" for name, value in addresses.items()), flush=True)
        uvicorn.run("orders.app:create_app", factory=True, host="127.0.0.1", port=int(port), workers=1)


if __name__ == "__main__":
    main()
