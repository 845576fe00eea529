"""Nodes with a schema registry listener, and a client for it.

    with with_registry(Node()) as node:
        schema_id = Registry(node.registry).register("orders-value", '"string"')

    with registry_cluster() as cluster:         # every member has `registry`, its port
        status, answer = Registry(cluster.members[0].registry).ask("GET", "/subjects")
"""
import http.client
import json
import urllib.parse

from cluster import Cluster
from node import WAIT_S, free_port, until

CONTENT_TYPE = "application/vnd.schemaregistry.v1+json"
LOW_LEVEL = "feature level is too low"


def with_registry(node, *settings):
    """Gives a Node, or a member of a cluster, a registry listener at its next start."""
    node.registry = free_port()
    node.registry_url = f"http://127.0.0.1:{node.registry}"
    for setting in (f"weir.registry.listener=127.0.0.1:{node.registry}", *settings):
        node.set(setting)
    return node


def registry_cluster(*settings):
    """Three nodes that are not started yet."""
    cluster = Cluster()
    for member in cluster.members:
        with_registry(member, *settings)
    return cluster


def quote(subject):
    return urllib.parse.quote(subject, safe="")


class Registry:
    """Each request has its own connection. `context` is an ssl.SSLContext for HTTPS. `response` is the last response."""

    def __init__(self, port, headers=None, context=None):
        self.port, self.headers, self.context = port, dict(headers or {}), context
        self.response = None

    def connect(self):
        if self.context:
            return http.client.HTTPSConnection("localhost", self.port, timeout=WAIT_S, context=self.context)
        return http.client.HTTPConnection("127.0.0.1", self.port, timeout=WAIT_S)

    def raw(self, method, target, body=None, headers=None):
        """Returns the status and the bytes of the body."""
        connection = self.connect()
        try:
            connection.request(method, target, body, {**self.headers, **(headers or {})})
            self.response = connection.getresponse()
            return self.response.status, self.response.read()
        finally:
            connection.close()

    def ask(self, method, target, body=None):
        """Sends `body` as JSON. Returns the status and the decoded response."""
        status, text = self.raw(method, target, None if body is None else json.dumps(body), {"Content-Type": CONTENT_TYPE})
        return status, json.loads(text) if text else None

    def settled(self, method, target, body=None):
        """Like `ask`, but repeats the request while the status is 5xx, as it is during a startup or a failover."""
        def attempt():
            status, answer = self.ask(method, target, body)
            return status < 500 and (status, answer)
        return until(attempt, f"{method} {target} without a server error")

    def ok(self, method, target, body=None):
        """Returns the response of a request that must succeed. A new cluster may still have to raise its feature level."""
        def attempt():
            status, answer = self.settled(method, target, body)
            return (status == 200 or LOW_LEVEL not in str(answer)) and (status, answer)
        status, answer = until(attempt, "the feature level")
        assert status == 200, (method, target, status, answer)
        return answer

    def register(self, subject, schema, schema_type=None, **fields):
        """Returns the id. `schema` is its text, or a value to send as JSON text."""
        body = {"schema": schema if isinstance(schema, str) else json.dumps(schema), **fields}
        return self.ok("POST", f"/subjects/{quote(subject)}/versions", {**body, "schemaType": schema_type} if schema_type else body)["id"]
