"""One event kills the process of each worker that handles it, and a supervisor starts another."""

import json
from contextlib import closing
from functools import partial

from .drivers import Call, Driver, Write, after
from .proxy import Proxy
from .rounds import Round, Violation, comes_true

BOUNDARY = "jobs"
GROUP = "renderers"
EVENTS = 24
CONCURRENCY = 6
ATTEMPTS = 3
# The crash comes when the events beside it have arrived, and before their handlers end.
CRASH_SECONDS = 0.15
HANDLER_SECONDS = 0.4


def play(round_: Round) -> str:
    choices = round_.choices("crashes")
    # Events after it keep it company.
    fatal = choices.randrange(EVENTS - CONCURRENCY)
    is_ordered = choices.random() < 0.5
    settings = ["--all", f"--max-attempts={ATTEMPTS}", "--shortest-backoff=100ms"]
    if is_ordered:
        # Here each crash costs a timeout.
        settings += ["--ordered-by=customer", "--ack-timeout=4s"]
    round_.command("boundary", "create", BOUNDARY)
    round_.append(BOUNDARY, ({"n": number, "customer": f"c{number}"} for number in range(EVENTS)))
    round_.command("group", "create", BOUNDARY, GROUP, *settings)
    writes: list[Write] = []
    crashes = 0
    with round_.new_proxy() as proxy:
        while _worker_crashes(round_, proxy, fatal, writes):
            crashes += 1
            # The first crash may count for nothing, because the event had company.
            if crashes > ATTEMPTS + 1:
                raise Violation("parking", f"the event {fatal} is not parked after {crashes} crashes")
    judge(round_, fatal, writes)
    if crashes < ATTEMPTS:
        raise Violation("parking", f"the event {fatal} is parked after {crashes} crashes, but has {ATTEMPTS} attempts")
    if not _is_drained(round_):
        raise Violation("parking", "every event is handled or parked, but the group still has a backlog")
    kind = "an ordered" if is_ordered else "an unordered"
    return f"after {crashes} crashes in {kind} group, only the fatal event of {EVENTS} is parked"


def _worker_crashes(round_: Round, proxy: Proxy, fatal: int, writes: list[Write]) -> bool:
    """Runs one process until it dies, the group has no backlog, or patience ends."""

    def handle(call: Call) -> None:
        if call.data["n"] == fatal:
            after(CRASH_SECONDS, call.driver.kill)
        else:
            after(HANDLER_SECONDS, partial(call.driver.finish, call))

    with closing(Driver(round_, "crashing-worker", handle, writes)) as driver:
        driver.work(proxy, BOUNDARY, GROUP, concurrency=CONCURRENCY)
        comes_true(lambda: driver.is_killed() or _is_drained(round_), every=1)
        return driver.is_killed()


def _is_drained(round_: Round) -> bool:
    return bool(round_.json("group", "show", BOUNDARY, GROUP)["backlog"] == 0)


def judge(round_: Round, fatal: int, writes: list[Write]) -> None:
    lines = round_.command("group", "parked", BOUNDARY, GROUP, "--json").splitlines()
    parked = sorted(json.loads(line)["event"]["data"]["n"] for line in lines)
    if parked != [fatal]:
        raise Violation("parking", f"the event {fatal} kills its worker, but {parked} are parked")
    written = {write.data["n"] for write in writes}
    if missing := sorted(set(range(EVENTS)) - written - {fatal}):
        raise Violation("parking", f"the events {missing} are neither handled nor parked")
