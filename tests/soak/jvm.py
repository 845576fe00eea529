"""The Java clients of a soak run, which share one JVM. The files in java/ describe their options and events."""
import hashlib
import os
import pathlib
import subprocess
import tempfile
import threading

from java_workload import KAFKA

SOURCES = sorted((pathlib.Path(__file__).resolve().parent / "java").glob("*.java"))
CHEAP = "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:CICompilerCount=1"
SIMPLE_LOGGER = ("-Dlog4j2.loggerContextFactory=org.apache.logging.log4j.simple.SimpleLoggerContextFactory",
                 "-Dlog4j2.simplelogLevel=WARN", "-Dlog4j2.simplelogShowdatetime=true")


def compiled(home):
    """The folder with the classes, which is cached beside Kafka's jars."""
    classes = pathlib.Path(home, "soak-" + hashlib.sha256(b"".join(path.read_bytes() for path in SOURCES)).hexdigest()[:16])
    if not (classes / "ready").exists():
        (jar,) = pathlib.Path(home, "tools").glob("kafka-clients-*.jar")
        classes.mkdir(exist_ok=True)
        with tempfile.TemporaryDirectory(dir=home) as new:  # another run may be loading the classes
            subprocess.run(["javac", *(f"-J{option}" for option in CHEAP), "-proc:none", "-cp", jar, "-d", new, *SOURCES], check=True)
            for name in os.listdir(new):
                os.replace(f"{new}/{name}", classes / name)
        (classes / "ready").touch()
    return classes


class Jvm:
    def __init__(self, folder):
        home = subprocess.run([KAFKA, "get"], capture_output=True, text=True, check=True).stdout.strip()
        self.log = folder / "clients.log"
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                ["java", "-Xmx256m", *CHEAP, "-XX:+ExitOnOutOfMemoryError", f"-XX:SharedArchiveFile={home}/tools.jsa", "-Xlog:disable",
                 *SIMPLE_LOGGER, "-cp", f"{home}/tools/*:{compiled(home)}", "Clients"],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
        self.said = set()
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self):
        for line in self.process.stdout:
            self.said.add(line.strip())

    def command(self, *words):
        print(*words, sep="\t", file=self.process.stdin, flush=True)

    def start(self, kind, options):
        self.command("start", kind, *(f"{name}={value}" for name, value in options.items()))

    def stop(self, name):
        self.command("stop", name)

    def lacking(self, state, names):
        """Those of the clients that have not been "active" or "stopped" yet."""
        return [name for name in names if f"{state} {name}" not in self.said]

    def check_alive(self):
        assert self.process.poll() is None, f"the JVM exited with status {self.process.returncode}; see {self.log}"

    def close(self):
        self.process.kill()
        self.process.wait()
