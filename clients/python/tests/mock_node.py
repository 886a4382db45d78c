"""A gRPC server that answers as a test tells it to."""

import asyncio
from collections import defaultdict

import grpc
from google.protobuf import descriptor_pool, message_factory
from google.protobuf.any_pb2 import Any
from google.rpc.status_pb2 import Status

from tidemark_client import AsyncClient, Options, v1

LOST = grpc.StatusCode.UNAVAILABLE
SILENT = object()


def trailers(error):
    detail = Any()
    detail.Pack(error)
    return (("grpc-status-details-bin", Status(code=error.code, details=[detail]).SerializeToString()),)


class MockNode(grpc.GenericRpcHandler):
    """`script[method]` has what each call gets: a message, a code, a `v1.Error` or SILENT.

    A stream gets a list of them, in which a number is a pause.
    """

    def __init__(self, identity=None, calls_max=None):
        self.script = defaultdict(list, Ping=[v1.PingResponse()])
        self.requests = defaultdict(list)
        self.headers = defaultdict(list)
        self.peers = defaultdict(list)
        self.ended = asyncio.Event()
        self.options = [("grpc.max_concurrent_streams", calls_max)] if calls_max else []
        if identity:
            self.become(identity)

    def become(self, identity, members=(), leader=1):
        """It ignores the identity that a call has, so only the handshake keeps a client away."""
        cluster = {"cluster_id": bytes.fromhex(identity[:32]), "cluster_identity": identity}
        members = [{"node_id": number, "client_address": node.address} for number, node in enumerate(members, 1)]
        node_id = next((member["node_id"] for member in members if member["client_address"] == self.address), 1)
        self.script["GetServerInfo"][:] = [v1.GetServerInfoResponse(**cluster)]
        self.script["GetClusterInfo"][:] = [
            v1.GetClusterInfoResponse(**cluster, members=members, node_id=node_id, leader_id=leader)
        ]

    async def __aenter__(self, address="127.0.0.1:0"):
        self.server = grpc.aio.server(handlers=[self], options=self.options)
        self.address = f"127.0.0.1:{self.server.add_insecure_port(address)}"
        await self.server.start()
        return self

    async def __aexit__(self, *_):
        await self.server.stop(None)

    async def restart(self):
        await self.__aexit__()
        await self.__aenter__(self.address)

    def client(self, **options):
        return AsyncClient(Options(self.address, discovery=False, **options))

    def service(self, details):
        method = descriptor_pool.Default().FindMethodByName(details.method[1:].replace("/", "."))
        script = self.script[method.name]

        async def play(encoded, context):
            self.requests[method.name].append(message_factory.GetMessageClass(method.input_type).FromString(encoded))
            self.headers[method.name].append(dict(details.invocation_metadata))
            self.peers[method.name].append(context.peer())
            await context.send_initial_metadata([("tidemark-incarnation", "7")])
            # The last entry serves all further calls.
            steps = script.pop(0) if len(script) > 1 else script[0] if script else grpc.StatusCode.UNIMPLEMENTED
            for step in steps if isinstance(steps, list) else [steps]:
                if isinstance(step, float):
                    await asyncio.sleep(step)
                    continue
                if step is SILENT:
                    try:
                        await asyncio.Future()
                    finally:
                        self.ended.set()
                if isinstance(step, grpc.StatusCode):
                    await context.abort(step)
                if isinstance(step, v1.Error):
                    await context.abort(grpc.StatusCode.FAILED_PRECONDITION, trailing_metadata=trailers(step))
                yield step.SerializeToString()

        return grpc.unary_stream_rpc_method_handler(play)
