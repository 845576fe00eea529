"""A folder on a disk that refuses writes and loses power (device.py): ext4, or an overlay on it as a container has one.

All of it stands in namespaces of its own, which inside() enters by running the script again. The kernel ends the processes
and takes the mounts and loop devices back as soon as the script has ended, whatever ended it.
"""
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

from node import missing, run

MEBIBYTES, FLUSHED_S = 512, 120
REQUEST_LIMIT, REQUEST_KIB = "queue/max_sectors_kb", 64
NAMESPACES = ("unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")
ENTERED = "WEIR_TEST_DISK"
EXT4, OVERLAY = "on ext4", "on overlayfs"


def inside(programs=("mkfs.ext4", "losetup"), devices=("/dev/fuse", "/dev/loop-control"), also=()):
    """None in namespaces of our own, `also` says which besides; or why there can't be any, with these programs and devices."""
    if ENTERED in os.environ:
        # Without a handler the first process of a namespace does not notice the signal.
        signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended from outside"))
        return None
    absent = missing("unshare", "mount", *programs)
    if absent:
        return f"{absent} is not installed"
    if os.geteuid() != 0:
        return "only root may mount a disk"
    for device in devices:
        if not os.access(device, os.R_OK | os.W_OK):
            return f"there is no {device}"
    command = [NAMESPACES[0], *also, *NAMESPACES[1:]]
    if subprocess.run([*command, "true"], capture_output=True, check=False).returncode != 0:
        return "this container may not mount anything"
    os.execvpe(command[0], [*command, sys.executable, *sys.argv], {**os.environ, ENTERED: "1"})


class Disk:
    def __init__(self, kind):
        self.kind = kind
        self.home = pathlib.Path(tempfile.mkdtemp(prefix="weir-test-disk-"))
        self.file, self.below, self.folder = self.home / "disk", self.home / "ext4", self.home / "folder"
        self.device = self.loop = self.usual_limit = None

    def __enter__(self):
        self.file.touch()
        for folder in (self.below, self.folder, self.home / "empty"):
            folder.mkdir()
        self.device = subprocess.Popen(
            [sys.executable, pathlib.Path(__file__).with_name("device.py"), self.file, str(MEBIBYTES)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert self.device.stdout.readline() == "mounted\n"
        run("mkfs.ext4", "-q", "-F", str(self.file), timeout=FLUSHED_S)
        self.mount()
        return self

    def __exit__(self, *_):
        self.unmount()
        run("umount", str(self.file))
        self.device.stdin.close()
        self.device.wait(FLUSHED_S)
        self.device.stdout.close()
        shutil.rmtree(self.home)

    def say(self, command):
        """To the device, see there. The number of writes refused so far."""
        self.device.stdin.write(command + "\n")
        self.device.stdin.flush()
        return int(self.device.stdout.readline())

    def mount(self):
        run("mount", "-o", "loop", str(self.file), str(self.below), timeout=FLUSHED_S)
        # A loop device takes a write that was cut short for a whole one, so each must reach the device in one piece.
        device = self.below.stat().st_dev
        self.loop = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}").resolve()
        self.usual_limit = (self.loop / REQUEST_LIMIT).read_text(encoding="ascii")
        (self.loop / REQUEST_LIMIT).write_text(str(REQUEST_KIB), encoding="ascii")
        upper, work = self.below / "upper", self.below / "work"
        upper.mkdir(exist_ok=True)
        work.mkdir(exist_ok=True)
        if self.kind == OVERLAY:
            run("mount", "-t", "overlay", "overlay", "-o", f"lowerdir={self.home}/empty,upperdir={upper},workdir={work}",
                str(self.folder))
        else:
            run("mount", "--bind", str(upper), str(self.folder))

    def unmount(self):
        """The limit would outlast the mount. While the loop device is open, no other program can get it."""
        with open(f"/dev/{self.loop.name}", "rb"):
            for place in (self.folder, self.below):
                run("umount", str(place), timeout=FLUSHED_S)
            (self.loop / REQUEST_LIMIT).write_text(self.usual_limit, encoding="ascii")

    def cut_power(self):
        """Back to what was flushed. No process may use the folder any more."""
        self.say("cut")
        self.unmount()
        self.say("ok")
        self.mount()
