"""Troubles a worker of an ordered group while its handlers run. A second worker is quick, and takes what it gets."""

import itertools
from collections import Counter
from collections.abc import Callable
from contextlib import closing

from .drivers import Call, Driver, Write
from .proxy import Proxy
from .rounds import STALL_SECONDS, Round, Violation, comes_true, need, pause

BOUNDARY = "accounts"
GROUP = "statements"
ACK_TIMEOUT_SECONDS = 10
ACCOUNTS_PER_TROUBLE = 6
# In this time the quick worker overtakes the slow one, if a node lets it.
OVERTAKING_SECONDS = 1.5


class Story:
    def __init__(self, round_: Round, proxy: Proxy, writes: list[Write]) -> None:
        self.round = round_
        self.proxy = proxy
        self.choices = round_.choices("order")
        self.appended: Counter[str] = Counter()
        """By account. The events of each are numbered from 1."""
        self.is_slow = False
        self.driver = Driver(round_, "slow-worker", self._handle, writes)

    def close(self) -> None:
        self.driver.close()

    def reset(self) -> None:
        worker = self._occupy_worker("reset")
        self.proxy.reset()
        self._finish_late()
        self._retire(worker)

    def stall(self) -> None:
        worker = self._occupy_worker("stall")
        with self.proxy.stalled():
            pause(STALL_SECONDS)
        self._finish_late()
        self._retire(worker)

    def deploy(self) -> None:
        """The handlers end within their grace."""
        worker = self._occupy_worker("deploy")
        self.driver.stop(worker)
        self._finish_late()
        self.driver.await_end(worker)

    def deploy_and_reset(self) -> None:
        """The proxy drops the worker that is being replaced, during its grace."""
        worker = self._occupy_worker("deploy-and-reset")
        self.driver.stop(worker)
        pause(0.3)
        self.proxy.reset()
        self._finish_late()
        self.driver.await_end(worker)

    def deploy_in_haste(self) -> None:
        """The handlers outlast their grace, and are cancelled."""
        self._retire(self._occupy_worker("deploy-in-haste", grace_ms=300))

    def deploy_and_kill(self) -> None:
        """The platform does not wait for the grace."""
        self.driver.stop(self._occupy_worker("deploy-and-kill"))
        pause(0.3)
        self.driver.kill()

    def _handle(self, call: Call) -> None:
        if not self.is_slow:
            self.driver.finish(call)

    def _occupy_worker(self, trouble: str, grace_ms: int = 20_000) -> int:
        """Starts a worker, and returns it once handlers run and later events of their accounts wait."""
        accounts = [f"{trouble}-{number}" for number in range(ACCOUNTS_PER_TROUBLE)]
        self.is_slow = True
        # A worker whose handlers are all busy asks for no events when it reconnects.
        concurrency = self.choices.choice([1, 2, 16])
        worker = self.driver.work(self.proxy, BOUNDARY, GROUP, concurrency=concurrency, grace_ms=grace_ms)

        def is_occupied() -> bool:
            had_calls = bool(self.driver.running())
            self._append(accounts)
            return had_calls or self.driver.is_killed()

        need("the slow worker has an event", is_occupied, every=0.1)
        return worker

    def _append(self, accounts: list[str]) -> None:
        self.appended.update(accounts)
        self.round.append(BOUNDARY, ({"account": account, "n": self.appended[account]} for account in accounts))

    def _finish_late(self) -> None:
        pause(OVERTAKING_SECONDS)
        self.is_slow = False
        for call in self.driver.running():
            self.driver.finish(call)

    def _retire(self, worker: int) -> None:
        self.driver.stop(worker)
        self.driver.await_end(worker)


def play(round_: Round) -> str:
    round_.command("boundary", "create", BOUNDARY)
    settings = ["--all", "--ordered-by=account", f"--ack-timeout={ACK_TIMEOUT_SECONDS}s", "--shortest-backoff=100ms"]
    round_.command("group", "create", BOUNDARY, GROUP, *settings)
    writes: list[Write] = []
    with (
        round_.new_proxy() as sound_proxy,
        round_.new_proxy() as troubled_proxy,
        closing(Driver(round_, "quick-worker", lambda call: call.driver.finish(call), writes)) as quick,
        closing(Story(round_, troubled_proxy, writes)) as story,
    ):
        quick.work(sound_proxy, BOUNDARY, GROUP, concurrency=16)
        troubles: list[Callable[[], None]]
        troubles = [story.reset, story.stall, story.deploy, story.deploy_and_reset, story.deploy_in_haste]
        story.choices.shuffle(troubles)
        for trouble in [*troubles, story.deploy_and_kill]:
            trouble()

        def is_drained() -> bool:
            return quick.is_killed() or round_.json("group", "show", BOUNDARY, GROUP)["backlog"] == 0

        has_drained = comes_true(is_drained, every=1)
    (round_.directory / "writes.log").write_text("".join(f"{write}\n" for write in writes))
    # The judge comes first, because it names what is missing.
    summary = judge(story.appended, writes)
    if not has_drained:
        raise Violation("order", "every event is written, but the group still has a backlog")
    return summary


def judge(appended: Counter[str], writes: list[Write]) -> str:
    """Each account has the writes of all its events, in order. One may be repeated until the next is written."""
    problems = []
    excused = 0
    for account, count in appended.items():
        own = [write for write in writes if write.data["account"] == account]
        numbers = [number for number, _ in itertools.groupby(write.data["n"] for write in own)]
        expected = list(range(1, count + 1))
        # Order is not promised after a timeout, which a very busy machine can cause.
        may_have_timed_out = any(write.seconds > ACK_TIMEOUT_SECONDS - STALL_SECONDS for write in own)
        if numbers == expected:
            continue
        if may_have_timed_out and sorted(set(numbers)) == expected:
            excused += 1
        else:
            problems.append(f"the {count} events of {account} were written as {[write.data['n'] for write in own]}")
    if problems:
        raise Violation("order", "; ".join(problems))
    summary = f"{len(writes)} writes for {appended.total()} events of {len(appended)} accounts are in order"
    return f"{summary}, except in {excused} whose handlers were too slow" if excused else summary
