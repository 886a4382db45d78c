"""Plays one trial in one boundary, and applies the rules.

    same       A reader gets the same value, or an error that names the field. ADR 071 has two losses that get a
               warning instead: the digits of a time that the reader's type lacks, and the key `__proto__` in Zod.
    found      A comparison with the value that was read finds the event, or is refused.
    accepted   A value that both clients can hold is not refused.
    strict     In a strict boundary, every declared reader reads each new event as it was written.
    checked    `check` counts the events that the reader cannot decode.
"""

import itertools
import json
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import Executor
from dataclasses import dataclass
from typing import Any, NamedTuple

from local_nodes import Program

from exchange.exchangers import FIELD, Exchanger
from exchange.kinds import HALF_AN_EMOJI, TIME_STEPS, WITH_NUL, Value
from exchange.trials import Trial

MATCHES = {"eq": True, "gte": True, "lte": True, "ne": False, "gt": False}

_numbers = itertools.count(1)


class Violation(NamedTuple):
    rule: str
    description: str


class Written(NamedTuple):
    writer: str
    serial: int
    value: Value


@dataclass
class Play:
    program: Program
    threads: Executor
    trial: Trial
    clients: list[Exchanger]
    is_strict: bool

    def __post_init__(self) -> None:
        self.boundary = f"b{next(_numbers)}"
        self.violations: list[Violation] = []
        self.pairs: set[tuple[str, str]] = set()
        """The writers and readers that have exchanged a value."""
        self._without_field: set[int] = set()
        """The serials of the events that have no value, not even null."""

    def run(self) -> None:
        self.program.output("boundary", "create", self.boundary)
        if self.is_strict:
            self._declare()
        written = [one for some in self.threads.map(self._write_all, self.clients) for one in some]
        alike = self._grouped_by_stored_text(written)
        list(self.threads.map(lambda reader: self._read_all(reader, alike), self.clients))

    def _declare(self) -> None:
        for client, kind in itertools.product(self.clients, (self.trial.written_as, self.trial.read_as)):
            if error := client.ask("declare", kind.name, self.boundary).get("error"):
                self._report("accepted", f"{client.client} cannot declare {kind.name}: {error}")
        self.program.output("boundary", "change", self.boundary, "--schemas=strict")

    def _write_all(self, writer: Exchanger) -> list[Written]:
        written = []
        for value in self.trial.values:
            if not self.trial.written_as.holds(writer.client, value):
                continue
            serial = next(_numbers)
            answer = writer.ask("write", self.trial.written_as.name, self.boundary, serial=serial, value=value)
            if "error" not in answer:
                written.append(Written(writer.client, serial, value))
            elif not self._may_be_refused(value, answer["error"]):
                self._report("accepted", f"{writer.client} cannot append {value!a}: {answer['error']}")
        return written

    def _may_be_refused(self, value: Value, error: str) -> bool:
        """Only what is no Unicode, and what a declared reader cannot hold."""
        if value == HALF_AN_EMOJI:
            return True
        suits_all = all(
            self.trial.written_as.holds(one.client, value) and self.trial.read_as.holds(one.client, value)
            for one in self.clients
        )
        return self.is_strict and not suits_all and FIELD in error and "fits no schema" in error

    def _grouped_by_stored_text(self, written: list[Written]) -> list[list[Written]]:
        """A reader cannot tell the writers of equal texts apart, so it reads one event of each group."""
        texts = {}
        for line in filter(None, self.program.output("read", self.boundary).split("\n")):
            # In a tuple, a number keeps its spelling and differs from a string.
            data = json.loads(line, parse_float=lambda text: (text,), parse_int=lambda text: (text,))["data"]
            [serial] = data.pop("serial")
            texts[int(serial)] = repr(data)
            if not data:
                self._without_field.add(int(serial))
        groups = defaultdict(list)
        for one in written:
            groups[texts[one.serial], repr(one.value)].append(one)
        return list(groups.values())

    def _read_all(self, reader: Exchanger, groups: list[list[Written]]) -> None:
        kind = self.trial.read_as.name
        # How a boundary judges appends does not change how it compares, so equality is enough in a strict one.
        comparisons = (["eq"] if self.is_strict else list(MATCHES)) if self.trial.is_compared else []
        undecodable = 0
        for group in groups:
            first = group[0]
            answer = reader.ask("read", kind, self.boundary, serial=first.serial, comparisons=comparisons)
            if first.value == WITH_NUL and "must not contain NUL" in answer.get("error", ""):
                answer = reader.ask("read", kind, self.boundary, serial=first.serial, comparisons=[])
            undecodable += len(group) if "error" in answer else 0
            self.pairs.update((one.writer, reader.client) for one in group)
            writers = ", ".join(one.writer for one in group)
            for rule, what in self._judge_read(reader, first, answer):
                self._report(rule, f"{reader.client} reads {first.value!a} of {writers}: {what}")
        if not self.is_strict:
            checked = reader.ask("check", kind, self.boundary)
            if checked.get("undecodable") != undecodable:
                self._report("checked", f"{reader.client} cannot decode {undecodable} events, but checks {checked}")

    def _judge_read(self, reader: Exchanger, event: Written, answer: dict[str, Any]) -> Iterator[tuple[str, str]]:
        kind = self.trial.read_as
        expected = self.trial.expected(event.value)
        if "error" in answer:
            yield from self._judge_error(reader, event, answer["error"])
            return
        if not kind.is_same(answer["value"], expected):
            is_excused = self._is_stated_loss(reader, expected, answer["value"]) and kind.name in reader.warned_of
            if not is_excused:
                yield "strict" if self.is_strict else "same", f"it gets {answer['value']!a}"
        for comparison, matches in answer["matches"].items():
            if matches not in (MATCHES[comparison], None):
                yield "found", f"{comparison} gives {matches}"
        is_ordinary = kind.is_comparable and answer["value"] not in (None, HALF_AN_EMOJI)
        if is_ordinary and answer["matches"].get("eq", True) is None:
            yield "accepted", "it refuses to compare it"

    def _judge_error(self, reader: Exchanger, event: Written, error: str) -> Iterator[tuple[str, str]]:
        # Java holds null in a required field, but the field must be there.
        is_missing = event.serial in self._without_field and not self.trial.read_as.is_optional
        if FIELD not in error:
            yield "same", f"its error names no field: {error}"
        elif self.trial.read_as.holds(reader.client, self.trial.expected(event.value)) and not is_missing:
            yield "accepted", error
        elif self.is_strict and not self._escapes_schema(reader, event.value):
            yield "strict", error

    def _escapes_schema(self, reader: Exchanger, value: Value) -> bool:
        """The limits of derived schemas that docs/reference/schemas.md states."""
        has_excess_digits = (reader.client, self.trial.read_as.name) == ("rust", "decimal") and value is not None
        has_own_serializer = (reader.client, self.trial.read_as.name) == ("pydantic", "bytes")
        return self.trial.lacks_required_field or has_excess_digits or has_own_serializer

    def _is_stated_loss(self, reader: Exchanger, written: Value, read: Value) -> bool:
        if None in (written, read):
            return False
        if self.trial.read_as.is_time:
            return not self.is_strict and abs(int(read) - int(written)) < TIME_STEPS.get(reader.client, 1)
        return reader.client == "typescript" and written == {"__proto__": "1"} and read == {}

    def _report(self, rule: str, what: str) -> None:
        place = " in a strict boundary" if self.is_strict else ""
        self.violations.append(Violation(rule, f"{self.trial.name}{place}: {what}"))
