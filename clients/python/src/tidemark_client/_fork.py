"""Keeps a fork from doing harm. A child has gRPC's state and shares its sockets, but has none of its threads."""

import gc
import os
import weakref

_in_use: weakref.WeakSet[object] = weakref.WeakSet()
_connected: weakref.WeakSet[object] = weakref.WeakSet()
_may_have_garbage = False
_has_inherited_connections = False


def check_process(pid: int) -> None:
    if os.getpid() != pid:
        raise RuntimeError("this client was made before a fork: make it in the process that uses it")


def protect(holder: object) -> None:
    """A child never collects it, because its finalizers would act on the sockets of the parent."""
    _in_use.add(holder)


def connecting(holder: object) -> None:
    """`holder` is about to use gRPC, until `released`."""
    if _has_inherited_connections:
        raise RuntimeError(
            "a client was open when this process was forked, and gRPC does not survive that: close it before the "
            "fork, or start the process with the method spawn"
        )
    _connected.add(holder)


def released(holder: object) -> None:
    global _may_have_garbage
    _may_have_garbage |= holder in _connected
    _connected.discard(holder)


def _before() -> None:
    global _may_have_garbage
    # gRPC's threads end with the last of its objects, and a call that was cancelled refers to itself.
    if _may_have_garbage:
        _may_have_garbage = False
        gc.collect()


def _in_child() -> None:
    global _has_inherited_connections
    _has_inherited_connections |= bool(_connected)
    for holder in [*_in_use, *_connected]:
        import ctypes

        # A reference from Python would end when the interpreter does.
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(holder))


if hasattr(os, "register_at_fork"):
    # While a connection is open, gRPC's own handler kills a third of all children before they can report anything.
    os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
    os.register_at_fork(before=_before, after_in_child=_in_child)
