"""What happens to a store in one row. Each scenario gets a store that is not started yet."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from local_nodes import wait_until

from .load import Load
from .network import CUT, HOSTS, SOUND, Link
from .stores import Store

BLACK_HOLE = Link(packet_bytes_max=1400)
STOPPED = "**writes stop**"
GIVE_UP_SECONDS = 60
BLACK_HOLE_SECONDS = 30
"""Writes that have not resumed by then count as stopped."""
FILL_BYTES = 200_000


@dataclass(frozen=True)
class Cell:
    figure: str
    health: str
    """The worst that the store has reported."""


Scenario = Callable[[Store], Cell]


def followers(leader: int) -> list[int]:
    return [member for member in HOSTS if member != leader]


def latency(store: Store, link: Link, percentile: int) -> Cell:
    """Of writes at the leader, whose link is bad."""
    leader = store.start_all()
    store.network.set(link, leader)
    with Load(store, leader) as load:
        time.sleep(10)
    return Cell(load.latency(percentile), load.worst_health())


def elections(store: Store, link: Link, seconds: float) -> Cell:
    """All members have this link, so a packet passes it twice."""
    leader = store.start_all()
    term = store.term(leader)
    store.network.set(link, *HOSTS)
    with Load(store, leader) as load:
        time.sleep(seconds)
    store.network.set(SOUND, *HOSTS)
    return Cell(f"{max(map(store.term, HOSTS)) - term}; {load.longest_pause():.1f} s pause", load.worst_health())


def large_write(store: Store, link: Link, size: int) -> Cell:
    """The pause of small writes, while one large write crosses the leader's link."""
    leader = store.start_all()
    store.network.set(link, leader)
    with Load(store, followers(leader)[0]) as load:
        is_written = store.write(leader, size, GIVE_UP_SECONDS)
        goes_on = load.wait_for_writes(max(5, load.began + GIVE_UP_SECONDS - time.monotonic()))
    figure = f"{load.longest_pause():.1f} s" + ("" if is_written else "; the large one fails")
    return Cell(figure if goes_on else STOPPED, load.worst_health())


def catch_up(store: Store, link: Link, size: int, by_snapshot: bool = False, has_outages: bool = False) -> Cell:
    """From the start of a follower that has missed `size` bytes until it has applied them."""
    leader = store.start_all(has_short_log=by_snapshot)
    follower = followers(leader)[0]
    store.kill(follower)
    last_index = store.applied(leader)
    for _ in range(size // FILL_BYTES):
        wait_until("a write succeeds", lambda: store.write(leader, FILL_BYTES))
    if by_snapshot:
        store.cut_log(leader, last_index)
    goal = store.applied(leader)
    store.network.set(link, follower)
    with ThreadPoolExecutor(1) as background, Load(store, leader) as load:
        if has_outages:
            background.submit(interrupt_regularly, store, follower, link, load)
        store.start(follower)
        while not (is_level := store.applied(follower) >= goal) and time.monotonic() < load.began + GIVE_UP_SECONDS:
            time.sleep(0.1)
    return Cell(f"{load.ended - load.began:.1f} s" if is_level else "**stuck**", load.worst_health())


def interrupt_regularly(store: Store, member: int, link: Link, load: Load) -> None:
    """Cuts a link for 1.5 s in every 10 s, until the load stops."""
    while not load.stopping.wait(8.5):
        store.network.set(CUT, member)
        time.sleep(1.5)
        store.network.set(link, member)


def black_hole(store: Store, at_leader: bool, probes: bool = False) -> Cell:
    """The pause of small writes after one that needs a full packet. They go through a sound follower."""
    if probes:
        store.network.probe_for_mtu()
    leader = store.start_all()
    sound, other = followers(leader)
    store.network.set(BLACK_HOLE, leader if at_leader else other)
    with Load(store, sound) as load:
        store.write(leader, 2_000, timeout=2)
        goes_on = load.wait_for_writes(BLACK_HOLE_SECONDS)
        # Status gets the time to notice a member that stays behind.
        time.sleep(10 if goes_on else 0)
    return Cell(f"{load.longest_pause():.1f} s" if goes_on else STOPPED, load.worst_health())


def cut_off(store: Store, everyone: bool) -> Cell:
    """The pauses of writes when the leader, or every member, is cut off for 0.5, 1.5 and 3 s."""
    store.start_all()
    pauses: list[str] = []
    healths: set[str | None] = set()
    for seconds in 0.5, 1.5, 3:
        leader = store.leader()
        members = HOSTS if everyone else (leader,)
        with Load(store, followers(leader)[0]) as load:
            load.wait_for_writes(GIVE_UP_SECONDS)
            store.network.set(CUT, *members)
            time.sleep(seconds)
            store.network.set(SOUND, *members)
            # An election may begin only after the repair.
            time.sleep(2)
            goes_on = load.wait_for_writes(GIVE_UP_SECONDS)
            load.healths |= healths
        if not goes_on:
            return Cell(STOPPED, load.worst_health())
        pauses.append(f"{load.longest_pause():.1f}")
        healths = load.healths
    return Cell(f"{', '.join(pauses)} s", load.worst_health())
