"""What the disk achieves without a broker."""
import mmap
import os
import tempfile
import time

from comparison.loads import Figures
from comparison.workloads import FIRST_READ_GB_PER_S, Size

MIB = 1 << 20


def direct_read(size: Size) -> Figures:
    """Like `dd bs=1M iflag=direct` on a file that was just written."""
    count = max(int(size.gb(FIRST_READ_GB_PER_S) * 1e9 / MIB), 1)
    with (tempfile.TemporaryDirectory(prefix="weir-bench-") as folder, mmap.mmap(-1, MIB) as aligned,
          open(f"{folder}/file", "w+b", buffering=0, opener=lambda path, flags: os.open(path, flags | os.O_DIRECT)) as file):
        aligned.write(os.urandom(MIB))
        file.writelines(aligned for _ in range(count))
        os.fdatasync(file.fileno())
        file.seek(0)
        begin = time.monotonic()
        for _ in range(count):
            file.readinto(aligned)
        return {"mb_per_s": count * MIB / 1e6 / (time.monotonic() - begin)}
