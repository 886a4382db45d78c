"""Reads objects as docs/internals/on-disk-format.md describes them, with none of Tidemark's code."""

import hashlib
import hmac
import struct
import subprocess
from io import BytesIO
from typing import Any

from .sites import Drill

MANIFEST_NUMBER_FIELD = 7


def decrypt(key: bytes, name: str, stored: bytes) -> bytes:
    header, ciphertext, tag = stored[:52], stored[52:-16], stored[-16:]
    assert header[:20] == b"TIDEARC\0\1\0\0\0" + key_id(key), name
    own_key = hmac.digest(hmac.digest(header[20:], key, "sha256"), b"tidemark archive object\1", "sha256")
    # OpenSSL's command has no AEAD. In RFC 8439, the first block of the key stream gives the key of Poly1305.
    command = ["openssl", "enc", "-chacha20", "-K", own_key.hex(), "-iv", "00" * 16]
    plain = subprocess.check_output(command, input=bytes(64) + ciphertext)
    parts = header + name.encode(), ciphertext
    signed = b"".join(part + bytes(-len(part) % 16) for part in parts) + struct.pack("<QQ", *map(len, parts))
    command = ["openssl", "mac", "-binary", "-macopt", f"hexkey:{plain[:32].hex()}", "Poly1305"]
    assert subprocess.check_output(command, input=signed) == tag, name
    return plain[64:]


def key_id(key: bytes) -> bytes:
    return hashlib.sha256(b"tidemark archive key id" + key).digest()[:8]


def fields(message: bytes) -> dict[int, Any]:
    """The last value of each Protobuf field."""
    source, found = BytesIO(message), {}

    def varint() -> int:
        [byte] = source.read(1)
        return byte if byte < 128 else byte - 128 + (varint() << 7)

    while source.tell() < len(message):
        number, kind = divmod(varint(), 8)
        found[number] = varint() if kind == 0 else source.read(varint() if kind == 2 else {1: 8, 5: 4}[kind])
    return found


def decompress(block: bytes, size: int) -> bytes:
    """One block of LZ4."""
    source, plain = BytesIO(block), bytearray()

    def length(first: int, limit: int = 15) -> int:
        return first if first < limit else first + length(source.read(1)[0], 255)

    while token := source.read(1):
        plain += source.read(length(token[0] >> 4))
        if distance := int.from_bytes(source.read(2), "little"):
            for _ in range(length(token[0] & 15) + 4):
                plain.append(plain[-distance])
    assert len(plain) == size
    return bytes(plain)


def rows(part: bytes) -> bytes:
    size, kind, _ = struct.unpack_from("<III", part)
    assert (size, kind) == (len(part) - 12, 2), "a part is one block of a backup"
    payload = fields(part[12:])
    return decompress(payload[1], payload[2])


def folders_with(drill: Drill, value: str) -> set[str]:
    """Which of `log` and `base` have the value, once their objects are decrypted and decompressed."""

    def content(name: str) -> bytes:
        stored = (drill.archive / name).read_bytes()
        assert value.encode() not in stored, f"{name} is not encrypted"
        return decrypt(bytes.fromhex(drill.key), name, stored)

    found = set()
    for record in map(content, drill.objects("log")):
        parsed = fields(record)
        if value.encode() in record + decompress(parsed.get(14, b""), parsed.get(15, 0)):
            found.add("log")
    for name in drill.objects("base"):
        if value.encode() in (content(name) if "/list" in name else rows(content(name))):
            found.add("base")
    return found


def record_name(number: int) -> str:
    return f"0/log/{number:020}"


def newest_manifest(drill: Drill) -> str:
    """The name of the record that has it."""
    last = drill.objects("log")[-1]
    record = decrypt(bytes.fromhex(drill.key), last, (drill.archive / last).read_bytes())
    return record_name(fields(record)[MANIFEST_NUMBER_FIELD])
