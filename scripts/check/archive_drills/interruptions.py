"""Restores and checks that lose their bucket, or are killed."""

import signal
import time
from glob import glob
from pathlib import Path

from local_nodes import wait_until

from .sites import Drill, Site, absent, interrupted, read_counter, until

EVENTS_KIB = 512
RESTORE = ("restore", "--archive", "--config=n1.toml")
VERIFY = ("archive", "verify", "--config=n1.toml", "--replay")


class Command:
    """Runs in the background, in the directory of a site of its own, until the drill ends at the latest."""

    def __init__(self, drill: Drill, name: str, *words: str) -> None:
        self.site = drill.site(name)
        self.log = self.site.directory / "command.log"
        with self.log.open("wb") as log:
            self.process = self.site.program.start(*words, stdout=log.fileno(), stderr=log.fileno())
        drill.at_end.callback(self.process.wait)
        drill.at_end.callback(self.process.kill)

    def is_running(self) -> bool:
        return self.process.poll() is None

    def bytes_read(self) -> int:
        return read_counter(Path(f"/proc/{self.process.pid}/io").read_text())

    def wait_for_events(self) -> None:
        """Waits until it has read the events of the base, so it is in the middle of its work."""
        until(f"{self.site.name} reads", lambda: not self.is_running() or self.bytes_read() > EVENTS_KIB << 10)
        assert self.is_running(), self.log.read_text()

    def has(self, pattern: str) -> bool:
        return bool(glob(pattern, root_dir=self.site.directory, include_hidden=True))

    def pause_with(self, pattern: str) -> bool:
        """Whether it could be paused while it has such a file."""
        wait_until(f"there is {pattern}", lambda: self.has(pattern) or not self.is_running(), pause=0.001)
        self.process.send_signal(signal.SIGSTOP)
        return self.is_running() and self.has(pattern)

    def files(self) -> list[str]:
        """What it has written, except for an empty data directory."""
        paths = glob("**", root_dir=self.site.directory, recursive=True, include_hidden=True)
        return [path for path in paths if path not in ("n1", "n1.toml", self.log.name)]

    def check_kill_leaves_nothing(self, number: signal.Signals) -> None:
        self.process.send_signal(number)
        self.process.send_signal(signal.SIGCONT)
        until(f"{self.site.name} ends", lambda: not self.is_running())
        assert self.process.returncode != 0
        until(f"the files of {self.site.name} are removed", lambda: not self.files())


def write_archive(drill: Drill) -> Site:
    primary = drill.primary()
    primary.fill(EVENTS_KIB)
    primary.start_archive()
    primary.put()
    primary.flush()
    primary.kill()
    return primary


def block_part(drill: Drill) -> Path:
    """Holds commands up at the last part of the base: reading a directory is an error of the bucket, and not damage.

    Returns the part's path in the archive. Its content moves to the file `part` of the drill.
    """
    part = Path([name for name in drill.objects("base") if "/list" not in name][-1])
    (drill.archive / part).rename(drill.directory / "part")
    (drill.archive / part).mkdir()
    return part


def patience(drill: Drill) -> None:
    """A restore and `verify` outlast an outage of the directory: 15 seconds, or 11 minutes with --full."""
    digest = write_archive(drill).restore("--data-dir=undisturbed")["digest"]
    part = block_part(drill)
    restore, verify = Command(drill, "restore", *RESTORE, "--json"), Command(drill, "verify", *VERIFY)
    for command in (restore, verify):
        command.wait_for_events()
    with absent(drill.archive) as away:
        (away / part).rmdir()
        (drill.directory / "part").rename(away / part)
        back_at = time.monotonic() + (660 if drill.full else 15)
        while time.monotonic() < back_at and not interrupted.wait(0.5):
            assert restore.is_running() and verify.is_running(), "a command has given up"
    until("the commands end", lambda: not restore.is_running() and not verify.is_running())
    assert restore.process.returncode == 0 and digest in restore.log.read_text()
    assert verify.process.returncode == 0
    assert all("trying again for" in command.log.read_text() for command in (restore, verify))


def paused_replay(drill: Drill, name: str) -> Command:
    """`verify` reads all objects before it replays, so no object can hold it up. If it ends unseen, it runs again."""
    for attempt in range(10):
        command = Command(drill, f"{name}-{attempt}", *VERIFY)
        if command.pause_with("tidemark-unpacked-*/kv"):
            return command
    raise AssertionError("no replay has made a database")


def killed(drill: Drill) -> None:
    """A restore or a replay that is killed leaves no unencrypted file."""
    write_archive(drill)
    signals = (signal.SIGKILL, signal.SIGHUP)
    for number in signals:
        paused_replay(drill, f"replay-{number.name}").check_kill_leaves_nothing(number)

    block_part(drill)
    to_directory = {number: Command(drill, f"directory-{number.name}", *RESTORE) for number in signals}
    to_file = {number: Command(drill, f"file-{number.name}", *RESTORE, "--to=backup") for number in signals}
    for number, command in to_directory.items():
        command.wait_for_events()
        assert command.files()
        command.check_kill_leaves_nothing(number)
    for number, command in to_file.items():
        command.wait_for_events()
        assert command.has("*.part") and command.has("tidemark-unpacked-*"), command.files()
        command.check_kill_leaves_nothing(number)
