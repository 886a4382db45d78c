"""Tracks the members of the cluster, and chooses the node for the next call.

The preferred node is the leader as far as known. Nodes forward, so a wrong guess costs time and never correctness.
"""

import asyncio
import contextlib
from functools import partial
from time import monotonic
from typing import NamedTuple

import grpc

from tidemark_client import v1
from tidemark_client._channel import Connector
from tidemark_client._errors import ApiError, TidemarkError, local_error
from tidemark_client._failure import Failure, Move, Outcome
from tidemark_client._identity import Pin, foreign_identity, other_cluster
from tidemark_client._node import Node
from tidemark_client._tasks import Tasks, logger

_CLUSTER_INFO = "/tidemark.v1.Cluster/GetClusterInfo"
_INFO_TIMEOUT = 1.0
# For the answer of a node that waits for an election.
_SUCCESSOR_TIMEOUT = 1.5
# However many calls fail, the nodes are asked at most this often.
_REFRESH_PAUSE = 0.2
_NODES_MAX = 64


class _Leadership(NamedTuple):
    """The latest one that the nodes have named."""

    address: str
    id: int
    term: int


class Topology:
    def __init__(self, connector: Connector, tasks: Tasks) -> None:
        self._connector, self._tasks = connector, tasks
        self._begin_with(connector.options.cluster_identity or "")
        # Former members, whose streams may still be open.
        self._retired: list[Node] = []
        self._refresh_wanted = asyncio.Event()
        self._checking: asyncio.Task[None] | None = None
        connector.is_replaced = self.is_replaced

    def _begin_with(self, identity: str) -> None:
        self.pin = Pin(identity)
        # They stay, in case the members cannot be reached at the addresses that they advertise.
        self._seeds = [Node(seed, self._connector, self._tasks, self.pin, True) for seed in self._connector.seeds]
        self._nodes = list(self._seeds)
        self.preferred = self._nodes[0]
        # The seeds that led to another cluster while the pinned one was answering.
        self._neighbours: set[Node] = set()
        self._leadership = _Leadership("", 0, 0)
        self._is_settled = False

    def learn_from(self, node: Node, failure: Failure) -> None:
        self._learn_of_credentials(failure.error)
        move = failure.rule().move
        if move is Move.STAY or node.pin is not self.pin:
            return
        self._refresh_wanted.set()
        if (other := foreign_identity(failure.error)) is not None:
            node.belongs_to(other)
            if not (self._connector.discovers or self._checking or self._tasks.is_closed):
                self._checking = self._tasks.spawn(self._check_once())
        if move is Move.AVOID:
            node.failed()
        hint = failure.error.detail
        named = self._node_at(hint.address) if move is Move.FOLLOW_HINT and isinstance(hint, v1.LeaderHint) else None
        if named is not None and named is not node and not named.is_avoided():
            self._prefer(named)
        elif move is not Move.STAY_AND_REFRESH and node is self.preferred:
            index = self._nodes.index(node)
            others = self._nodes[index + 1 :] + self._nodes[:index]
            self._prefer(min(others, key=Node.is_avoided, default=node))

    async def refresh(self) -> ApiError | None:
        """Asks all nodes about the cluster. If none of the client's own answers, it returns why."""
        pin, nodes = self.pin, list(self._nodes)
        answers = await asyncio.gather(*map(_ask, nodes))
        if pin is not self.pin:
            return None
        infos, foreign, lost, is_caller_refused = {}, {}, [], False
        for node, answer in zip(nodes, answers, strict=True):
            if not isinstance(answer, Failure):
                node.succeeded()
                infos[node] = answer
            elif answer.outcome is Outcome.REFUSED and foreign_identity(answer.error) is None:
                self._learn_of_credentials(answer.error)
                is_caller_refused |= is_about_caller(answer.error)
            else:
                node.failed()
                lost.append(f"{node.address}: {answer.error}")
                if (other := foreign_identity(answer.error)) is not None:
                    node.belongs_to(other)
                    foreign[node] = other
        if infos:
            self._neighbours = (self._neighbours | foreign.keys()).intersection(self._seeds) - infos.keys()
        # A caller that is refused gains nothing by asking again soon.
        self._is_settled = self._adopt(infos) if infos and self._connector.discovers else is_caller_refused
        if len(lost) < len(nodes):
            return None
        others = [foreign[seed] for seed in self._seeds if seed in foreign]
        are_all_foreign = len(others) == len(self._seeds)
        # Another round may have discovered members meanwhile.
        were_all_asked = set(self._nodes) <= set(nodes)
        is_plausible = were_all_asked and (are_all_foreign or self._neighbours.isdisjoint(foreign))
        if self._connector.options.cluster_identity:
            if are_all_foreign:
                return other_cluster(others[0], pin.identity)
        # A node that has shown its identity on a connection that still stands is only slow.
        elif (other := _agreed(others)) and is_plausible and not any(node.is_connected() for node in nodes):
            await self._move(other)
            return None
        return local_error(grpc.StatusCode.UNAVAILABLE, "; ".join(lost))

    async def is_replaced(self, address: str) -> bool:
        """Whether the node at this address has led, and another node names a later leader."""
        known = self._leadership
        witness = min((node for node in self._nodes if node.address != address), key=Node.is_avoided, default=None)
        if known.address != address or witness is None:
            return False
        silent = (("tidemark-silent-leader", str(known.id)),)
        deadline = monotonic() + _SUCCESSOR_TIMEOUT
        try:
            info = await witness.unary(_CLUSTER_INFO, v1.GetClusterInfoResponse, b"", deadline, silent)
        except Failure, TidemarkError:
            return False
        return info.term > known.term and info.leader_id not in (0, known.id)

    async def keep_fresh(self) -> None:
        while True:
            began = monotonic()
            await self.refresh()
            await asyncio.sleep(began + _REFRESH_PAUSE - monotonic())
            while self._is_settled and await self._stays_quiet() and await self._confirm():
                pass
            self._refresh_wanted.clear()

    async def disconnect(self) -> None:
        for node in self._nodes + self._retired:
            await node.links.close()

    async def _check_once(self) -> None:
        """Without discovery, only a foreign node makes the client ask around."""
        await self.refresh()
        await asyncio.sleep(_REFRESH_PAUSE)
        self._checking = None

    async def _move(self, identity: str) -> None:
        logger.warning("the cluster %s was replaced: the client moves to %s", self.pin.identity, identity)
        former = self._retired = self._retired + self._nodes
        self._begin_with(identity)
        for node in former:
            await node.links.close()

    async def _stays_quiet(self) -> bool:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(self._connector.options.refresh_interval):
                await self._refresh_wanted.wait()
        return not self._refresh_wanted.is_set()

    async def _confirm(self) -> bool:
        """While nothing is wrong it is enough that the preferred node says that it leads."""
        node = self.preferred
        info = await _ask(node)
        # Only a configured address can complete the pin.
        if isinstance(info, Failure) or node.pin is not self.pin or len(info.cluster_identity) > len(self.pin.identity):
            return False
        return info.leader_id == info.node_id and self._adopt({node: info})

    def _adopt(self, infos: dict[Node, v1.GetClusterInfoResponse]) -> bool:
        """Takes over what the answers say, and tells whether the leader is preferred now."""
        newest = max(infos.values(), key=lambda info: (info.term, info.leader_id, info.node_id == info.leader_id))
        # Where a node has answered it can be reached, whatever address it goes by among the members.
        members = {info.node_id: node for node, info in reversed(infos.items())}
        for member in newest.members:
            if member.node_id not in members and (node := self._node_at(member.client_address)):
                members[member.node_id] = node
        nodes = list(dict.fromkeys([members[node_id] for node_id in sorted(members)] + self._seeds))
        self._retired = [node for node in self._retired + self._nodes if node not in nodes]
        self._nodes = nodes
        for node in self._retired[:-_NODES_MAX]:
            self._retired.remove(node)
            self._tasks.spawn(node.links.close())
        leader = members.get(newest.leader_id)
        if leader is not None:
            self._leadership = _Leadership(leader.address, newest.leader_id, newest.term)
        if leader is None or leader.is_avoided():
            self._prefer(self.preferred if self.preferred in nodes else nodes[0])
            return False
        self._prefer(leader)
        return True

    def _node_at(self, address: str) -> Node | None:
        """The known node with this address, or a new one if the client may learn it."""
        known = next((node for node in self._nodes if node.address == address), None)
        if known or not self._connector.discovers or len(self._nodes) >= _NODES_MAX:
            return known
        try:
            endpoint = self._connector.endpoint(address)
        except ValueError:
            return None
        self._nodes.append(Node(endpoint, self._connector, self._tasks, self.pin, False))
        return self._nodes[-1]

    def _prefer(self, node: Node) -> None:
        if node is not self.preferred:
            logger.debug("turning from %s to %s", self.preferred.address, node.address)
            self.preferred = node

    def _learn_of_credentials(self, error: ApiError) -> None:
        if error.reason == "UNAUTHENTICATED":
            self._connector.credentials_refused()


def is_about_caller(error: ApiError) -> bool:
    return error.reason in ("UNAUTHENTICATED", "PERMISSION_DENIED")


def _agreed(identities: list[str]) -> str | None:
    """The cluster that all of them name. Some may lack its nonce."""
    longest = max(identities, key=len, default="")
    return longest if all(longest.startswith(identity) for identity in identities) else None


async def _ask(node: Node) -> v1.GetClusterInfoResponse | Failure:
    ask = partial(node.unary, _CLUSTER_INFO, v1.GetClusterInfoResponse, b"", monotonic() + _INFO_TIMEOUT)
    try:
        return await node.pin.check(ask, node.is_configured)
    except Failure as failure:
        return failure
