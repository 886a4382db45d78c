"""S3 servers on loopback. They inherit no variables, and know only the keys of one drill."""

import json
import secrets
import signal
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from client_folders import ROOT
from local_nodes import Program, free_addresses, request

from .sites import Drill, until

BUCKET = "backups"
PARTS = ("master", "volume", "filer", "s3")
USERS = {
    "admin": ["Admin"],
    "first": ["Read", "List", "Write"],
    "second": ["Read", "List", "Write"],
    "reader": ["Read", "List"],
}
PLAIN = "AWS_ACCESS_KEY_ID={}\nAWS_SECRET_ACCESS_KEY={}\n"

_installing = threading.Lock()


def serve(drill: Drill, name: str, *words: str) -> subprocess.Popen[bytes]:
    with _installing:
        installed = Path(subprocess.check_output(ROOT / "scripts/setup/s3-servers.sh", text=True).strip())
    (home := drill.directory / name).mkdir(exist_ok=True)
    with (home / "server.log").open("wb") as log:
        server = Program(installed / name, home).start(*words, stdout=log.fileno(), stderr=log.fileno())
    drill.at_end.callback(server.wait)
    drill.at_end.callback(server.kill)
    return server


class SeaweedFs:
    """Becomes the archive of the drill's later sites. Each user has a file USER.env."""

    def __init__(self, drill: Drill) -> None:
        self.keys = {user: secrets.token_hex(20) for user in USERS}
        drill.secrets += self.keys.values()
        identities = []
        for user, key in self.keys.items():
            (drill.directory / f"{user}.env").write_text(PLAIN.format(user, key))
            identities.append(
                {"name": user, "credentials": [{"accessKey": user, "secretKey": key}], "actions": USERS[user]}
            )
        (drill.directory / "users.json").write_text(json.dumps({"identities": identities}))
        names = [f"{part}.port{kind}" for part in PARTS for kind in ("", ".grpc")] + ["s3.port.https"]
        addresses = dict(zip(names, free_addresses(len(names)), strict=True))
        flags = [f"-{name}={address.partition(':')[2]}" for name, address in addresses.items()]
        flags += ["-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none"]
        flags += ["-s3", "-s3.config=../users.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock"]
        flags += ["-filer.localSocket=filer.sock", "-dir=.", "-volume.max=100", "-master.volumeSizeLimitMB=64"]
        Program(drill.tidemark, drill.directory).output("cert", "127.0.0.1")
        flags += ["-s3.cert.file=../certificates/127.0.0.1.pem", "-s3.key.file=../certificates/127.0.0.1.key"]
        # No flag moves these sockets.
        for part in PARTS:
            port = addresses[f"{part}.port.grpc"].partition(":")[2]
            drill.at_end.callback(Path(f"/tmp/seaweedfs-{part}-grpc-{port}.sock").unlink, missing_ok=True)
        self.server = serve(drill, "weed", "-logtostderr", "server", *flags)
        # An administrator's put creates the bucket, and succeeds only once a volume is ready.
        put = ["curl", "-q", "-sf", "--noproxy", "*", "--max-time", "30", "--aws-sigv4", "aws:amz:us-east-1:s3"]
        put += ["--user", f"admin:{self.keys['admin']}", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
        put += ["-T", __file__, f"http://{addresses['s3.port']}/{BUCKET}/ready"]
        until("the bucket takes objects", lambda: subprocess.call(put) == 0)
        drill.settings |= {
            "archive.url": f"s3://{BUCKET}/orders",
            "archive.endpoint": f"https://{addresses['s3.port.https']}",
            "archive.ca": drill.directory / "certificates/ca.pem",
            "archive.credentials": drill.directory / "first.env",
        }

    @contextmanager
    def paused(self) -> Iterator[None]:
        self.server.send_signal(signal.SIGSTOP)
        yield
        self.server.send_signal(signal.SIGCONT)


def rclone(drill: Drill, user: str, key: str) -> str:
    """Returns the endpoint."""
    [address] = free_addresses(1)
    (drill.directory / "rclone/data" / BUCKET).mkdir(parents=True)
    serve(drill, "rclone", "serve", "s3", "data", f"--addr={address}", f"--auth-key={user},{key}")
    until("rclone listens", lambda: request(address, "/")[0])
    return f"http://{address}"
