"""Runs the commands of the conformance suite with the client's public functions."""

import asyncio
import contextlib
import itertools
import json
import logging
import sys
from dataclasses import asdict
from typing import Any

from translation import (
    Json,
    Refusal,
    in_seconds,
    new_event,
    optional_query,
    position,
    query,
    shown_error,
    shown_event,
    shown_written,
)

import tidemark_client as tm


def say(line: Json) -> None:
    print(json.dumps(line), flush=True)


class Warnings(logging.Handler):
    def __init__(self) -> None:
        super().__init__(logging.WARNING)
        self.messages: list[str] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.messages.append(record.getMessage())


class Driver:
    def __init__(self) -> None:
        self.warnings = Warnings()
        logging.getLogger("tidemark_client").addHandler(self.warnings)
        self.clients: dict[int, tm.AsyncClient] = {}
        self.subscriptions: dict[int, tm.AsyncSubscription] = {}
        self.workers: dict[int, tm.AsyncWorker] = {}
        self.unknown: dict[int, tm.OutcomeUnknownError] = {}
        self.running: dict[int, asyncio.Task[None]] = {}
        self.replies: dict[int, asyncio.Future[Json]] = {}
        self.call_ids = itertools.count(1)

    async def serve(self) -> None:
        lines = asyncio.StreamReader(limit=1 << 30)
        await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
        say({"ready": {"client": f"python {tm.__version__}", "protocol": 1}})
        async for text in lines:
            line = {name: value for name, value in json.loads(text).items() if value is not None}
            if "reply" not in line:
                self.running[line["id"]] = asyncio.create_task(self.answer(line))
            elif reply := self.replies.pop(line["reply"], None):
                reply.set_result(line)
        for client in self.clients.values():
            await client.close()

    async def answer(self, command: Json) -> None:
        try:
            result = {"ok": await getattr(self, f"do_{command['do']}")(command) or {}}
        except asyncio.CancelledError:
            result = {"error": {"kind": "cancelled", "message": "the task was cancelled"}}
        except Exception as error:
            result = {"error": shown_error(error)}
            if isinstance(error, tm.OutcomeUnknownError):
                self.unknown[command["id"]] = error
        del self.running[command["id"]]
        say({"id": command["id"], **result})

    async def ask(self, command: Json, question: Json) -> Json:
        call = next(self.call_ids)
        reply = self.replies[call] = asyncio.Future()
        say({"call": call, "of": command["id"], **question})
        try:
            return await reply
        except asyncio.CancelledError:
            self.replies.pop(call, None)
            say({"cancelled": call})
            raise

    async def do_connect(self, command: Json) -> None:
        given = in_seconds(command.get("options", {}))
        tls = tm.Tls(ca=given.pop("tls_ca")) if "tls_ca" in given else None
        options = tm.Options(command["addresses"], tls=tls, **given)
        self.clients[command["id"]] = await tm.AsyncClient.connect(options)

    async def do_close(self, command: Json) -> None:
        await self.clients[command["client"]].close()

    async def do_node(self, command: Json) -> Json:
        client = self.clients[command["client"]]
        return {"address": client.current_address, "cluster_identity": client.cluster_identity}

    async def do_save(self, command: Json) -> Json:
        tracking = command.get("tracking")
        written = await self.clients[command["client"]].save(
            command["boundary"],
            map(new_event, command["events"]),
            observe=[
                tm.Observation(query(one["query"]), position(one.get("position")), after=position(one.get("after")))
                for one in command.get("observe", [])
            ],
            tracking=tracking and tm.Tracking(tracking["source"], int(tracking["position"])),
            key=command.get("key"),
            timeout=in_seconds(command).get("timeout"),
        )
        return shown_written(written)

    async def do_retry(self, command: Json) -> Json:
        return shown_written(await self.unknown[command["of"]].retry())

    async def do_read(self, command: Json) -> Json:
        consistency: Any = command.get("consistency", "linearizable")
        events = []
        async with self.clients[command["client"]].read(
            command["boundary"],
            optional_query(command.get("query")),
            from_position=position(command.get("from")),
            count=command.get("count") or None,
            descending=command.get("descending", False),
            consistency=tm.Position.parse(consistency["at_least"]) if isinstance(consistency, dict) else consistency,
        ) as reader:
            async for event in reader:
                events.append(shown_event(event))
                if len(events) == 1:
                    await asyncio.sleep(command.get("pause_ms", 0) / 1000)
            return {"events": events, "context_position": str(reader.context_position), "node_id": str(reader.node_id)}

    async def do_decide(self, command: Json) -> Json:
        async def decide(context: tm.DecisionContext) -> list[tm.NewEvent]:
            if "events" in command:
                return list(map(new_event, command["events"]))
            seen = [list(map(shown_event, found.events)) for found in context.found]
            events = list(map(shown_event, context.events))
            reply = await self.ask(command, {"attempt": context.attempt, "seen": seen, "events": events})
            if "refuse" in reply:
                raise Refusal(reply["refuse"])
            return list(map(new_event, reply["events"]))

        facts = [
            tm.latest(query(one["query"])) if one.get("latest") else query(one["query"]) for one in command["facts"]
        ]
        options = {
            name: command[name]
            for name in ["attempts_max", "events_max", "optimistic", "key", "fingerprint"]
            if name in command
        }
        decided = await self.clients[command["client"]].decide(command["boundary"], facts, decide, **options)
        return {"attempts": decided.attempts} | (shown_written(decided.written) if decided.written else {})

    async def do_subscribe(self, command: Json) -> None:
        self.subscriptions[command["id"]] = self.clients[command["client"]].subscribe(
            command["boundary"],
            optional_query(command.get("query")),
            after=position(command.get("after")),
            name=command.get("name", ""),
            resume=command.get("resume", False),
        )

    async def do_next(self, command: Json) -> Json:
        items: list[Json] = []
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(command["timeout_ms"] / 1000):
                while len(items) < command["count"]:
                    item = await self.subscriptions[command["of"]].receive()
                    items.append(
                        {"event": shown_event(item)}
                        if isinstance(item, tm.Event)
                        else {"caught_up": str(item.position)}
                    )
        return {"items": items}

    async def do_commit(self, command: Json) -> Json:
        return {"position": str(await self.subscriptions[command["of"]].commit())}

    async def do_work(self, command: Json) -> Json:
        async def handle(work: tm.Work) -> None:
            reply = await self.ask(command, {"attempt": work.attempt, "event": shown_event(work.event)})
            if "park" in reply:
                raise tm.Park(reply["park"])
            if "retry_after_ms" in reply:
                raise tm.RetryAfter(reply["retry_after_ms"] / 1000, reply["fail"])
            if "fail" in reply:
                raise Exception(reply["fail"])

        options = {
            name: value
            for name, value in in_seconds(command).items()
            if name in ["concurrency", "grace", "change_query"]
        }
        if (group := command.get("create")) is not None:
            read: Json = {"query": optional_query(group.get("query")), "after": position(group.get("after"))}
            options["create"] = tm.Group(**in_seconds(group) | read)
        worker = self.clients[command["client"]].worker(command["boundary"], command["group"], **options)
        self.workers[command["id"]] = worker
        return asdict(await worker.run(handle))

    async def do_warnings(self, command: Json) -> Json:
        return {"count": sum(command["containing"] in message for message in self.warnings.messages)}

    async def do_stop(self, command: Json) -> None:
        if command["of"] in self.workers:
            self.workers[command["of"]].stop()
        else:
            await self.subscriptions[command["of"]].close()

    async def do_cancel(self, command: Json) -> None:
        if task := self.running.get(command["of"]):
            task.cancel()


if __name__ == "__main__":
    asyncio.run(Driver().serve())
