"""Installs clients of SQS into the cache folder, at fixed versions. Debian 12's boto3 and awscli are too old for SQS's JSON protocol.

The functions raise Unavailable, with the reason, if the packages are not in the cache and cannot be installed.
"""
import fcntl
import os
import pathlib
import shutil
import subprocess
import sys

from node import missing

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "weir")
BOTO3 = ("boto3==1.45.8", "botocore==1.45.8")
NODE_MAJOR_MIN = 20  # of the JavaScript SDK
INSTALL_S = 600


class Unavailable(Exception):
    pass


def install(name, packages, commands_for):
    """Returns the folder. Unless it already has exactly these packages, it is made again with the commands."""
    folder, wanted = CACHE / name, " ".join(packages)
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        mark = folder / "installed"
        if not mark.exists() or mark.read_text(encoding="ascii") != wanted:
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()
            for command in commands_for(folder):
                try:
                    subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                   check=True, timeout=INSTALL_S)
                except (OSError, subprocess.SubprocessError) as error:
                    output = error.output if isinstance(error, subprocess.CalledProcessError) else str(error)
                    raise Unavailable(f"cannot install {wanted}: {' '.join(output.split())[-300:]}") from error
            mark.write_text(wanted, encoding="ascii")
    return folder


def python_environment(name, *packages):
    """Returns the `bin` folder of a virtual environment with the packages."""
    return install(name, packages, lambda folder: (
        [sys.executable, "-m", "venv", folder],
        [folder / "bin" / "pip", "install", "--quiet", "--no-compile", "--retries=1", "--disable-pip-version-check", *packages])) / "bin"


def node_modules(name, *packages):
    if program := missing("node", "npm"):
        raise Unavailable(f"{program} is not installed")
    version = subprocess.run(["node", "--version"], capture_output=True, text=True, check=True).stdout.strip()
    if int(version[1:].partition(".")[0]) < NODE_MAJOR_MIN:
        raise Unavailable(f"the SDK needs Node.js {NODE_MAJOR_MIN}, and this is {version}")
    return install(name, packages, lambda folder: (
        ["npm", "install", "--prefix", folder, "--no-audit", "--no-fund", "--ignore-scripts", "--fetch-retries=0", *packages],)) / "node_modules"
