"""A TCP proxy on loopback that adds a round-trip time."""
import collections
import contextlib
import fcntl
import os
import queue
import socket
import threading
import time
from collections.abc import Callable
from typing import Self

CHUNK_BYTES, CHUNKS_MAX = 1 << 20, 1024
HTTP_METHODS = (b"GET ", b"PUT ", b"POST ", b"HEAD ", b"DELETE ")

Chunks = queue.Queue[tuple[float, bytes]]  # each with the time at which it is due; the last one is empty


def spawn(target: Callable[..., None], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=target, args=arguments, daemon=True)
    thread.start()
    return thread


def splice(source: socket.socket, target: socket.socket) -> None:
    reading, writing = os.pipe()
    with contextlib.suppress(OSError):
        fcntl.fcntl(writing, fcntl.F_SETPIPE_SZ, CHUNK_BYTES)
    with contextlib.suppress(OSError):
        while count := os.splice(source.fileno(), writing, CHUNK_BYTES):
            while count:
                count -= os.splice(reading, target.fileno(), count)
    os.close(reading)
    os.close(writing)


def send_when_due(chunks: Chunks, server: socket.socket) -> None:
    while (chunk := chunks.get())[1]:
        time.sleep(max(chunk[0] - time.monotonic(), 0))
        with contextlib.suppress(OSError):
            server.sendall(chunk[1])
    with contextlib.suppress(OSError):
        server.shutdown(socket.SHUT_RDWR)


class DelayProxy:
    """Requests get the whole delay, so that responses pass without being copied. It does not imitate TCP's windows or slow start."""

    def __init__(self, server_port: int, delay_s: float, port: int = 0) -> None:
        self.server_port, self.delay_s = server_port, delay_s
        self.listener = socket.create_server(("127.0.0.1", port))
        self.at = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.http_requests: collections.Counter[str] = collections.Counter()  # by method
        self.lock = threading.Lock()

    def __enter__(self) -> Self:
        spawn(self.accept)
        return self

    def __exit__(self, *_: object) -> None:
        """Open connections last until one of their ends closes them."""
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                spawn(self.serve, self.listener.accept()[0])

    def receive(self, client: socket.socket, chunks: Chunks) -> None:
        with contextlib.suppress(OSError):
            while data := client.recv(CHUNK_BYTES):
                if data.startswith(HTTP_METHODS):
                    with self.lock:
                        self.http_requests[data[:data.index(b" ")].decode()] += 1
                chunks.put((time.monotonic() + self.delay_s, data))
        chunks.put((0, b""))

    def serve(self, client: socket.socket) -> None:
        with contextlib.suppress(OSError), client, socket.create_connection(("127.0.0.1", self.server_port)) as server:
            for end in client, server:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            chunks: Chunks = queue.Queue(CHUNKS_MAX)
            threads = spawn(self.receive, client, chunks), spawn(send_when_due, chunks, server)
            splice(server, client)
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)
            for thread in threads:
                thread.join()
