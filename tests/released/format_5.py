#!/usr/bin/env python3
"""format_5.py BROKER ARCHIVE: writes the data directories of a secured three-node cluster in format 5, and packs them.

They have the content of format_4_secured.py at feature level 2: so the groups have owners, the scheduled jobs with order per key
are stored as bits, and the metadata log has audit records. There is also a queue with unlimited attempts, which was deleted and
created again, and so has a fence. The schema registry has references, deletions, settings and an import. clients/released_data_test.py opens the archive.
"""
import json
import os
import pathlib
import sys

if __name__ == "__main__":
    os.environ["WEIR"] = sys.argv[1]
sys.dont_write_bytecode = True
import format_4_secured as secured
from ask import Client
from format_4 import listed
from node import until

ARCHIVE = pathlib.Path(__file__).resolve().parent / "format-5.tar.xz"
STUBBORN, FAILED_ATTEMPTS = "q.stubborn", 12
MONEY = '{"type":"fixed","name":"Money","size":8}'
ORDER = {"schema": '{"type":"record","name":"Order","fields":[{"name":"total","type":"Money"}]}',
         "references": [{"name": "Money", "subject": "money", "version": 1}], "metadata": {"properties": {"owner": "sales"}}}
IMPORTED, IMPORTED_ID = {"schema": '{"type":"string"}', "schemaType": "JSON"}, 700


def registry(cluster, method, target, body=None, node=0):
    """Returns the decoded response, once it is not a server error."""
    def attempt():
        with Client(cluster.members[node].at) as client:
            answer = client.call("registry_request", 0, method=method, target=target, body=json.dumps(body).encode() if body else b"")
        return answer["status"] < 500 and [json.loads(answer["body"])]
    return until(attempt)[0]


def write_schemas(cluster):
    for request in (("POST", "/subjects/money/versions", {"schema": MONEY}), ("POST", "/subjects/orders-value/versions", ORDER),
                    ("PUT", "/config/orders-value", {"compatibility": "FULL"}),
                    ("POST", "/subjects/hidden/versions", {"schema": '"int"'}), ("DELETE", "/subjects/hidden"),
                    ("POST", "/subjects/gone/versions", {"schema": '"long"'}), ("DELETE", "/subjects/gone"),
                    ("DELETE", "/subjects/gone?permanent=true"), ("PUT", "/mode/:.old:", {"mode": "IMPORT"}),
                    ("POST", "/subjects/:.old:notes/versions", {**IMPORTED, "id": IMPORTED_ID, "version": 5})):
        answer = registry(cluster, *request)
        assert "error_code" not in answer, (request, answer)


def check_schemas(cluster):
    for node in range(len(cluster.members)):
        assert ORDER.items() <= registry(cluster, "GET", "/schemas/ids/2", node=node).items()
    assert registry(cluster, "GET", "/subjects/money/versions/1/referencedby") == [2]
    assert registry(cluster, "GET", "/config/orders-value")["compatibilityLevel"] == "FULL"
    assert registry(cluster, "GET", "/subjects/hidden/versions")["error_code"] == 40401
    assert registry(cluster, "GET", "/subjects/hidden/versions?deleted=true") == [1]
    assert registry(cluster, "GET", "/schemas/ids/4")["error_code"] == 40403
    assert {**IMPORTED, "id": IMPORTED_ID}.items() <= registry(cluster, "GET", "/subjects/:.old:notes/versions/5").items()
    assert registry(cluster, "GET", "/mode/:.old:") == {"mode": "IMPORT"}
    assert registry(cluster, "POST", "/subjects/new/versions", {"schema": '"bytes"'})["id"] == 5


def write_more(cluster, client):
    secured.write_more(cluster, client)
    secured.create_queue(cluster, STUBBORN)
    secured.as_user(cluster, "group", "delete", STUBBORN, "--yes")
    secured.create_queue(cluster, STUBBORN, "--attempts", "unlimited")
    secured.as_user(cluster, "produce", STUBBORN, "job")
    secured.work(cluster, STUBBORN, FAILED_ATTEMPTS, "exit 1")
    write_schemas(cluster)


def finish_jobs(cluster):
    """What the archive has beyond format_4_secured.py. It works once."""
    assert secured.work(cluster, STUBBORN, 1, 'echo "$(cat):$WEIR_DELIVERY_COUNT"') == [f"job:{FAILED_ATTEMPTS + 1}"]
    assert {row["owner"] for row in listed(cluster, "share", "status")} == {f"User:{secured.USER}"}
    check_schemas(cluster)


if __name__ == "__main__":
    secured.write(sys.argv[2], write_more)
