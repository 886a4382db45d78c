"""Prints the public functions. `mutate.py NAME DIRECTORY` writes a copy of the client in which one does nothing."""

import ast
import inspect
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path
from types import CodeType

import tidemark_client

PACKAGE = Path(tidemark_client.__file__).parent


def public_members() -> Iterator[object]:
    for name in tidemark_client.__all__:
        yield (exported := getattr(tidemark_client, name))
        for base in exported.__mro__ if inspect.isclass(exported) else ():
            yield from (member for key, member in vars(base).items() if not key.startswith("_") or key.endswith("__"))


def public_functions() -> dict[str, CodeType]:
    """Without those that `dataclass` and other libraries add."""
    members = (getattr(member, "fget", getattr(member, "__func__", member)) for member in public_members())
    return {
        member.__qualname__: member.__code__
        for member in members
        if inspect.isfunction(member) and Path(member.__code__.co_filename).is_relative_to(PACKAGE)
    }


def write_mutant(code: CodeType, directory: Path) -> None:
    source = Path(code.co_filename)
    module = ast.parse(source.read_text())
    [function] = (
        node
        for node in ast.walk(module)
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        and min(part.lineno for part in [node, *node.decorator_list]) == code.co_firstlineno
    )
    function.body = [ast.Pass()]
    (directory / source.relative_to(PACKAGE.parent)).write_text(ast.unparse(module))


if __name__ == "__main__":
    if len(sys.argv) == 1:
        print(*public_functions(), sep="\n")
    else:
        name, directory = sys.argv[1], Path(sys.argv[2])
        shutil.copytree(PACKAGE, directory / PACKAGE.name)
        if name:
            write_mutant(public_functions()[name], directory)
