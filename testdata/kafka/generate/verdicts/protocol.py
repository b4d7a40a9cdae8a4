"""As much of Kafka's protocol as the recording needs."""
import io
import socket
import ssl
import struct


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def array(*items: bytes) -> bytes:
    return struct.pack(">i", len(items)) + b"".join(items)


class Response(io.BytesIO):
    def number(self, size: int) -> int:
        return int.from_bytes(self.read(size), "big", signed=True)

    def string(self) -> str:
        return self.read(max(self.number(2), 0)).decode()


class Connection:
    def __init__(self, port: int, tls: ssl.SSLContext | None = None) -> None:
        plain = socket.create_connection(("127.0.0.1", port), 60)
        self.socket = tls.wrap_socket(plain) if tls else plain

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.close()

    def request(self, key: int, version: int, body: bytes) -> Response:
        frame = struct.pack(">hhi", key, version, 1) + string("verdicts") + body
        self.socket.sendall(struct.pack(">i", len(frame)) + frame)
        with self.socket.makefile("rb") as reader:
            size = reader.read(4)
            if not size:
                raise ConnectionError("Kafka closed the connection")
            return Response(reader.read(int.from_bytes(size, "big"))[4:])

    def api_versions(self) -> None:
        self.request(18, 0, b"")
