"""What the disk and the network stack achieve without a broker."""
import os
import socket
import subprocess
import tempfile
import threading
import time

from comparison.clusters import Failed, last_line
from comparison.loads import Figures
from comparison.workloads import Size

MIB = 1 << 20
SYNC_RATE, SYNC_BYTES = 1000, 1000
SEND_MEMORY_MIB = 256  # more than a CPU's cache holds


def direct_write(size: Size) -> Figures:
    count = max(int(size.gb(0.5) * 1e9 / MIB), 1)
    with tempfile.TemporaryDirectory(prefix="weir-bench-") as folder:
        begin = time.monotonic()
        done = subprocess.run(["dd", "if=/dev/zero", f"of={folder}/file", "bs=1M", f"count={count}", "oflag=direct", "status=none"],
                              capture_output=True, text=True, check=False)
        took = time.monotonic() - begin
    if done.returncode != 0:
        raise Failed(last_line(done.stderr))
    return {"mb_per_s": count * MIB / 1e6 / took}


def write_and_sync(size: Size) -> Figures:
    """An open loop, like the row's: latency runs from a record's due time, and one fdatasync covers all records that are due."""
    count = max(int(2 * size.seconds * SYNC_RATE), 1)
    took: list[float] = []
    with tempfile.TemporaryFile(prefix="weir-bench-", buffering=0) as file:
        file.write(bytes(count * SYNC_BYTES))  # as in a journal, a write does not change the file's size
        os.fsync(file.fileno())
        file.seek(0)
        begin = time.monotonic()
        while len(took) < count:
            time.sleep(max(begin + len(took) / SYNC_RATE - time.monotonic(), 0))
            due = range(len(took), min(int((time.monotonic() - begin) * SYNC_RATE) + 1, count))
            file.write(b"x" * (len(due) * SYNC_BYTES))
            os.fdatasync(file.fileno())
            now = time.monotonic()
            took += [(now - begin - number / SYNC_RATE) * 1000 for number in due]
    took.sort()
    return {"p50_ms": took[(count - 1) // 2], "p999_ms": took[(count - 1) * 999 // 1000]}


def discard(connection: socket.socket) -> None:
    buffer = bytearray(MIB)
    with connection:
        while connection.recv_into(buffer):
            pass


def send_loop(size: Size) -> Figures:
    """Sends 1 MiB at a time over loopback. The CPU time is the sender's."""
    memory, sent = memoryview(b"x" * (SEND_MEMORY_MIB * MIB)), 0
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()) as sender:
        receiver = threading.Thread(target=discard, args=(listener.accept()[0],))
        receiver.start()
        begin, cpu = time.monotonic(), time.thread_time()
        while sent == 0 or time.monotonic() - begin < size.seconds / 2:
            sender.sendall(memory[sent % len(memory):][:MIB])
            sent += MIB
        took, cpu = time.monotonic() - begin, time.thread_time() - cpu
    receiver.join()
    return {"mb_per_s": sent / 1e6 / took, "cpu_s_per_gb": cpu / (sent / 1e9)}
