"""Mistakes in the client, each of which a rule of `scripts/check/exchange` must find."""

from typing import Any
from unittest.mock import AsyncMock, Mock, patch

FAULTS: dict[str, tuple[str, Any]] = {
    "cuts-times-silently": ("_finer_times.logger", Mock()),
    "compares-cut-times-exactly": ("_translate.bounds_of", Mock(return_value=None)),
    "refuses-bytes": ("_json._as_base64", Mock(side_effect=TypeError("JSON cannot hold bytes"))),
    "declares-no-enums": ("_schemas._of_choices", lambda _: {"type": "string"}),
    "checks-no-events": ("_async_client.undecodable", AsyncMock(return_value=[])),
}


def plant(fault: str) -> None:
    if fault:
        target, replacement = FAULTS[fault]
        patch(f"tidemark_client.{target}", replacement).start()
