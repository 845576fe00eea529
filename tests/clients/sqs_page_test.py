#!/usr/bin/env python3
"""Runs the examples of docs/sqs.md and its related pages with Amazon's SDKs, its command line and Celery.

A block of code is saved under the name in its first line. A text block is the whole standard output of the shell block before it.
"""
import concurrent.futures
import contextlib
import os
import pathlib
import re
import signal
import ssl
import subprocess
import tempfile

import certificates
from aws_clients import BOTO3, Unavailable, node_modules, python_environment
from node import CLI, WAIT_S, Node, Tests, free_port, until
from sqs_client import Sqs, with_sqs
from tls_node import AUTHORIZER

PYTHON_PACKAGES = (*BOTO3, "awscli==1.46.3", "celery[sqs]==5.7.0", "kombu==5.7.0")
NODE_PACKAGES = ("@aws-sdk/client-sqs@3.1193.0", "sqs-consumer@14.2.8")
DOCS = pathlib.Path(__file__).resolve().parents[2] / "docs"
TEXT = "".join((DOCS / f"{page}.md").read_text(encoding="utf-8") for page in ("sqs", "sns", "sqs-kafka"))
SECTIONS = dict(part.split("\n", 1) for part in re.split(r"^##+ ", TEXT, flags=re.MULTILINE)[1:])
START, CELERY, NODE_JS, SECURED = "Start", "Celery", "Node.js", "A secured cluster"
# A client that ignores its endpoint then fails at this proxy and does not reach Amazon. Nothing listens on port 0.
NO_OTHER_HOST = {"http_proxy": "http://127.0.0.1:0", "https_proxy": "http://127.0.0.1:0", "no_proxy": "localhost"}
SCRIPT_S = 3 * WAIT_S  # one script starts the AWS command line five times


def blocks(title, *languages):
    found = re.findall(r"^```(\w+)\n(.*?)^```", SECTIONS[title], re.MULTILINE | re.DOTALL)
    return [text for language, text in found if language in languages]


class Terminal:
    """A folder and a shell as the reader has them, with the node's port in place of the page's."""

    def __init__(self, folder, node, programs):
        self.folder, self.node = pathlib.Path(folder), node
        (self.folder / "weir").symlink_to(CLI)
        self.env = {**os.environ, "PATH": f"{folder}:{programs}:{os.environ['PATH']}", "WEIR_BOOTSTRAP": node.at, "HOME": folder,
                    **NO_OTHER_HOST, **{name.upper(): value for name, value in NO_OTHER_HOST.items()}}
        self.env.pop("PYTHONDONTWRITEBYTECODE", None)  # else each start would compile the SDK again
        (self.exports,) = blocks(START, "sh")

    def local(self, text):
        return text.replace("localhost:9324", f"localhost:{self.node.sqs}")

    def save_code(self, title):
        for code in blocks(title, "python", "js"):
            (self.folder / re.match(r"\S+ (\w+\.\w+)", code)[1]).write_text(self.local(code), encoding="utf-8")

    @contextlib.contextmanager
    def start(self, script, **streams):
        assert not re.search(r"\baws (?!sqs --endpoint-url )", script), "the AWS CLI needs --endpoint-url, or it calls Amazon"
        with subprocess.Popen(["bash", "-eo", "pipefail", "-c", self.local(self.exports + script)], cwd=self.folder, env=self.env,
                              stdin=subprocess.DEVNULL, text=True, start_new_session=True, **streams) as process:
            try:
                yield process
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)

    def run(self, script):
        with self.start(script, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            output, errors = process.communicate(timeout=SCRIPT_S)
        assert process.returncode == 0, f"{script}\nexit status {process.returncode}\n{output}\n{errors}"
        return output


def wait_until_empty(node, queue):
    names = ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"]
    until(lambda: Sqs(node.sqs).ok("GetQueueAttributes", QueueUrl=queue, AttributeNames=names)["Attributes"] == dict.fromkeys(names, "0"),
          f"the deletion of the message in {queue}")


def example(title, terminal):
    (script,), (shown,) = blocks(title, "sh"), blocks(title, "text")
    terminal.save_code(title)
    output = terminal.run(script)
    assert output == shown, output


def the_node_worker_deletes_its_message(terminal, modules):
    (terminal.folder / "node_modules").symlink_to(modules)
    example(NODE_JS, terminal)
    wait_until_empty(terminal.node, "mail")


@contextlib.contextmanager
def celery_worker(terminal, script):
    """Yields a function that waits for a text in the worker's log."""
    path = terminal.folder / "celery.log"
    with path.open("w") as log, terminal.start(script, stdout=log, stderr=log) as worker:
        def wait_for(text):
            until(lambda: text in path.read_text() or worker.poll() is not None, f"{text!r} in the worker's log", SCRIPT_S)
            assert worker.poll() is None, "the worker has exited"

        try:
            yield wait_for
        except AssertionError as error:
            raise AssertionError(f"{error}\n{path.read_text()}") from error


def the_celery_worker_runs_the_task(terminal):
    (script,), (shown,) = blocks(CELERY, "sh"), blocks(CELERY, "text")
    terminal.save_code(CELERY)
    with celery_worker(terminal, script) as wait_for:
        wait_for(shown)
        wait_until_empty(terminal.node, "celery")


def celery_works_over_https_and_outlasts_an_outage(terminal):
    (script,), (shown,) = blocks(CELERY, "sh"), blocks(CELERY, "text")
    code = "\n".join(blocks(CELERY, "python") + blocks("Celery over HTTPS", "python"))
    (terminal.folder / "tasks.py").write_text(terminal.local(code), encoding="utf-8")
    add_task, run_worker = script.splitlines()
    with celery_worker(terminal, f"{run_worker} --loglevel info") as wait_for:
        wait_for(" ready.")
        terminal.node.kill9()
        wait_for("Cannot receive")
        terminal.node.start()
        terminal.run(add_task)
        wait_for(shown)


def a_key_has_its_users_rights(programs):
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder:
        authority = certificates.Authority(folder)
        node = with_sqs(Node(f"authorizer.class.name={AUTHORIZER}", "super.users=User:ANONYMOUS", "sasl.enabled.mechanisms=SCRAM-SHA-512",
                             f"ssl.keystore.location={authority.issue('broker').pem}"))
        (properties,), (script,) = blocks(SECURED, "properties"), blocks(SECURED, "sh")
        for setting in (f"listeners=PLAINTEXT://{node.at},SASL_SSL://127.0.0.1:{free_port()}",
                        *properties.replace("0.0.0.0:9324", f"127.0.0.1:{node.sqs}").split()):
            node.set(setting)
        with node:
            terminal = Terminal(folder, node, programs)
            context = ssl.create_default_context(cafile=authority.certificate)
            key = re.search(r"^(WEIR\w+) +shop +(\S+)$", terminal.run(script), re.MULTILINE).groups()
            terminal.exports = terminal.exports.replace("http:", "https:") + \
                f"export AWS_ACCESS_KEY_ID={key[0]} AWS_SECRET_ACCESS_KEY={key[1]} AWS_CA_BUNDLE={authority.certificate}\n"
            (code,), (shown,) = blocks("boto3", "python"), blocks("boto3", "text")
            (terminal.folder / "shop.py").write_text(code.replace('"jobs"', '"shop-jobs"'), encoding="utf-8")
            assert terminal.run("python3 shop.py") == shown
            assert Sqs(node.sqs, key, context=context).error("CreateQueue", QueueName="jobs").code == "AccessDenied"
            celery_works_over_https_and_outlasts_an_outage(terminal)


def installed(tests, name, installation):
    try:
        return installation.result()
    except Unavailable as error:
        tests.skip(name, error)
        return None


def main():
    tests = Tests()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pip, npm = pool.submit(python_environment, "sqs-python", *PYTHON_PACKAGES), pool.submit(node_modules, "sqs-node", *NODE_PACKAGES)
    programs, modules = installed(tests, "the examples in Python", pip), installed(tests, "the example in Node.js", npm)
    with tempfile.TemporaryDirectory(prefix="weir-test-") as folder, with_sqs(Node()) as node:
        Sqs(node.sqs).ok("ListQueues")
        terminal = Terminal(folder, node, programs or folder)
        if modules:
            tests.test(the_node_worker_deletes_its_message, terminal, modules)
        if programs:
            tests.test(the_celery_worker_runs_the_task, terminal)
            for title in SECTIONS:
                if blocks(title, "sh") and title not in (START, CELERY, NODE_JS, SECURED):
                    tests.test(example, title, terminal)
    if programs and certificates.available():
        tests.test(a_key_has_its_users_rights, programs)
    elif programs:
        tests.skip("the secured cluster", "openssl is not installed")
    tests.end()


main()
