"""The rows with clients as people deploy them: TLS, idempotence, compression, and keyed JSON records of about 300 bytes."""
import atexit
import functools
import json
import math
import pathlib
import random
from collections.abc import Callable

from comparison.clusters import Cluster, java, kafka_folder
from comparison.loads import Figures, Load, Resident, per, program
from comparison.workloads import Size, bulk, write_to_all

PARTITIONS = 48
RECORDS = 10_007  # a prime, so that the producers do not repeat their own records
Clients = Callable[[Cluster, list[str], float], Figures]  # runs the arguments of weir_service_load, which take so many seconds


@functools.cache
def records() -> str:
    """Orders of a shop, one per line."""
    pick = random.Random(1)
    return "".join(json.dumps({
        "sent": f"{i:016}", "order": f"{pick.getrandbits(128):032x}", "customer": f"customer-{pick.randrange(100_000)}",
        "status": pick.choice(("created", "paid", "shipped", "delivered")), "country": pick.choice(("DE", "US", "JP", "BR", "IN")),
        "items": [{"sku": f"SKU-{pick.randrange(5000)}", "quantity": pick.randint(1, 5), "price": pick.randrange(20_000) / 100}
                  for _ in range(3)], "currency": "EUR"}, separators=(",", ":")) + "\n" for i in range(RECORDS))


def librdkafka(cluster: Cluster, words: list[str], seconds: float) -> Figures:
    with Load(cluster, [program("weir_service_load"), *words], seconds) as load:
        return load.window()


@functools.cache
def jvm() -> Resident:
    resident = Resident(java(kafka_folder("get"), "tools", "-Xmx1g", str(pathlib.Path(__file__).with_name("JavaServices.java"))))
    atexit.register(resident.close)
    return resident


def java_clients(cluster: Cluster, words: list[str], seconds: float) -> Figures:
    return jvm().run(cluster, words, seconds)


def run(clients: Clients, mode: str, partitions: int, codec: str, cluster: Cluster, size: Size, *more: str) -> Figures:
    path, topic = cluster.folder / "records.jsonl", cluster.create_topic(partitions)
    path.write_text(records())
    write_to_all(cluster, size.limit_s)
    words = (mode, ",".join(cluster.tls_addresses.values()), cluster.authority, path, topic, partitions, codec,
             math.ceil(size.warm * 1000), math.ceil(size.seconds * 1000), *more)
    return clients(cluster, list(map(str, words)), size.warm + size.seconds)


def services(clients: Clients, partitions: int, cluster: Cluster, size: Size) -> Figures:
    got = run(clients, "services", partitions, "lz4", cluster, size)
    return {"cpu_us": per(got["cpu_s"] * 1e6, got["produced_batches"]), "records_per_s": per(got["produced_batches"], got["seconds"]),
            "p50_ms": got.get("fetched_p50_ms", math.nan), "p99_ms": got.get("fetched_p99_ms", math.nan)}


def one_producer(clients: Clients, codec: str, cluster: Cluster, size: Size) -> Figures:
    """Bytes are counted before compression."""
    return bulk(run(clients, "bulk", PARTITIONS, codec, cluster, size), "produced")


def copy_loop(cluster: Cluster, size: Size) -> Figures:
    return bulk(run(java_clients, "copy", PARTITIONS, "lz4", cluster, size, cluster.create_topic(PARTITIONS)), "produced")
