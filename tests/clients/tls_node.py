"""A broker with a TLS listener, and a client for it.

    with TlsNode(broker_settings(server)) as node, TlsClient(node.secured, authority.context()) as client:
        client.topics()

node.at is a plaintext listener, and node.secured the one named SSL.
"""
import pathlib
import shutil
import socket
import ssl

from ask import Client, Refused
from node import WAIT_S, Node, free_port

AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
NODE_MAGIC = b"\xffWPN"


class TlsClient(Client):
    def __init__(self, address, context):
        super().__init__(address)
        try:
            self.socket = context.wrap_socket(self.socket, server_hostname="localhost")
        except OSError:
            self.socket.close()
            raise

    def serial(self):
        """Of the server's certificate."""
        return self.socket.getpeercert()["serialNumber"]


class TlsNode(Node):
    def __init__(self, settings):
        super().__init__(*(f"{key}={value}" for key, value in settings.items()))
        self.secured = f"127.0.0.1:{free_port()}"
        self.set(f"listeners=PLAINTEXT://{self.at},SSL://{self.secured}")

    def logged(self):
        return pathlib.Path(self.data, "log").read_text(encoding="utf-8", errors="replace")


def connect(address):
    host, port = address.rsplit(":", 1)
    return socket.create_connection((host, int(port)), WAIT_S)


def read_to_end(connection):
    """All that arrives until the broker closes the connection."""
    data = b""
    try:
        while more := connection.recv(65536):
            data += more
    except (ConnectionError, ssl.SSLError):
        pass
    return data


def is_served(address, context):
    """With TLS 1.3, a client learns that its certificate was rejected only from its first request."""
    try:
        with TlsClient(address, context) as client:
            client.topics()
        return True
    except (ConnectionError, ssl.SSLError):
        return False


def refusal_to_start(settings):
    node = TlsNode(settings)
    try:
        node.start()
    except RuntimeError as error:
        return str(error)
    finally:
        node.kill9()
        shutil.rmtree(node.data)
    raise AssertionError(f"the broker started with {list(settings)}")


def refusal(function, *arguments):
    try:
        function(*arguments)
    except Refused as error:
        return error
    raise AssertionError(f"{function.__name__} was not refused")
