"""What a node sends to S3. A proxy on loopback answers for every host, so no name is resolved."""

import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from local_nodes import Program

from .sites import Drill

HOST = "s3.example.test"


def addressing(drill: Drill) -> None:
    """AWS_REGION and virtual-hosted addressing reach the request."""
    seen: list[tuple[str, str, str]] = []
    Program(drill.tidemark, drill.directory).output("cert", HOST, f"backups.{HOST}")
    folder = drill.directory / "certificates"

    class Proxy(BaseHTTPRequestHandler):
        def log_message(self, *_: object) -> None:
            pass

        def do_CONNECT(self) -> None:
            self.send_response(200)
            self.end_headers()
            context, host = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), self.path.partition(":")[0]
            context.load_cert_chain(folder / f"{host}.pem", folder / f"{host}.key")
            with context.wrap_socket(self.request, server_side=True) as inner:
                Proxy(inner, self.client_address, self.server)

        def do_GET(self) -> None:
            region = self.headers["Authorization"].split("/")[2]
            seen.append((self.headers["Host"], self.path.partition("?")[0], region))
            self.send_response(200)
            self.send_header("Content-Length", str(len(body := b"<ListBucketResult/>")))
            self.end_headers()
            self.wfile.write(body)

    proxy = drill.at_end.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Proxy))
    threading.Thread(target=proxy.serve_forever).start()
    drill.at_end.callback(proxy.shutdown)
    variables = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "key", "AWS_REGION": "eu-west-3"}
    (drill.directory / "s3.env").write_text("".join(f"{name}={value}\n" for name, value in variables.items()))
    variables |= {"AWS_DEFAULT_REGION": "unused", "HTTPS_PROXY": f"http://127.0.0.1:{proxy.server_port}"}
    common = ["url=s3://backups/orders", f"endpoint=https://{HOST}/", f"ca={folder}/ca.pem", "key-file=archive.key"]
    for settings, expected in [
        (["credentials=environment"], (HOST, "/backups", "eu-west-3")),
        (["credentials=environment", "region=us-east-1"], (HOST, "/backups", "us-east-1")),
        (["credentials=s3.env", "virtual-hosted"], (f"backups.{HOST}", "/", "us-east-1")),
    ]:
        flags = (f"--archive-{setting}" for setting in common + settings)
        ended = Program(drill.tidemark, drill.directory, variables).run("archive", "status", *flags)
        assert "no records" in ended.stderr and seen.pop() == expected, (ended, expected)
