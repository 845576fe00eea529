#!/usr/bin/env python3
"""The web console in headless Chromium, against three nodes that ask for a login. Any error that the page logs fails a test,
including a violation of the content security policy, and so does any finding of axe-core.

    console_test.py [FOLDER]    also saves a screenshot of each screen there
"""
import base64
import json
import os
import pathlib
import re
import signal
import sys
import urllib.parse

from acl_cluster import AUTHORIZER, PASSWORD, jaas, login
from ask import accept, patiently
from browser import ENTER, ESCAPE, TAB, Browser, axe_source
from cli import Running, command, rows, weir
from cluster import Cluster
from node import Tests, free_port, missing, until

MARKUP = '<img src=x onerror="window.injected=1"><script>window.injected=1</script>'
ODD_GROUP = "<b>a/b</b> ?#%&"
BIG_NUMBER = "12345678901234567891"
ORDERS = 240
SPARE_TOPICS = 55
RECORD_ROWS = ".records tbody tr:not(.detail)"
SETTINGS = """
listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT
sasl.enabled.mechanisms=PLAIN
sasl.mechanism.inter.broker.protocol=PLAIN
sasl.mechanism.controller.protocol=PLAIN
listener.name.plaintext.plain.sasl.jaas.config={jaas}
listener.name.controller.plain.sasl.jaas.config={jaas}
{authorizer}
super.users=User:admin
weir.cores=1
weir.http.listener={http}
offsets.topic.num.partitions=1
transaction.state.log.num.partitions=1
group.initial.rebalance.delay.ms=0
"""


class ConsoleCluster(Cluster):
    def __init__(self):
        super().__init__()
        for member in self.members:
            member.http = f"127.0.0.1:{free_port()}"
            member.set(SETTINGS.format(jaas=jaas(["guest"]), authorizer=AUTHORIZER, http=member.http))
        client = pathlib.Path(self.folder, "client.properties")
        client.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={jaas([])}\n", encoding="utf-8")
        os.environ["WEIR_COMMAND_CONFIG"] = str(client)

    def weir(self, *arguments, **how):
        return weir(self.at, *arguments, **how)[0]

    def rows(self, *arguments):
        return rows(self.at, *arguments)

    def produce(self, topic, records):
        self.weir("produce", topic, "--input", "jsonl", stdin="".join(json.dumps(record) + "\n" for record in records))

    def wait_until_healthy(self):
        def healthy():
            with Running(command(self.at, "cluster", "health")) as check:
                return check.process.wait() == 0
        until(healthy, "a healthy cluster")


class Console(Browser):
    def __init__(self, cluster):
        self.base = f"http://{cluster.members[0].http}/"

    def go(self, path):
        self.open(f"{self.base}#/{path}")

    def log_in(self, user, password=PASSWORD):
        self.fill(user=user, password=password + ENTER)

    def intercept(self, path, answer):
        """Until the next reload, the page gets this JavaScript expression's value for requests whose URL contains `path`."""
        self.run("const [path, real] = [arguments[0], fetch]; window.fetch = (url, options) => url.includes(path) ? "
                 f"Promise.resolve({answer}).then(([status, body]) => Response.json(body, {{status}})) : real(url, options);", path)

    def confirm(self, button, confirmation):
        self.click(button)
        self.sees(confirmation, within="#toast")

    def has_records(self, number):
        self.wait(lambda: self.count(RECORD_ROWS) == number and "Searching" not in self.text(), f"{number} records")

    def inspect(self, name):
        """Checks what every screen must satisfy."""
        if len(sys.argv) > 1:
            self.screenshot(f"{sys.argv[1]}/{name}.png")
        assert self.run("return document.documentElement.scrollWidth <= innerWidth"), f"{name} is wider than the window"
        assert not self.run("return window.injected") and self.count("main script, main b, main img[src=x]") == 0, f"markup in {name}"
        assert not re.search(r"undefined|NaN|\[object", self.text()), f"{name} shows:\n{self.text()}"
        assert self.count("#sidebar [aria-current]") <= 1 and self.count(".tabs [aria-current]") == self.count(".tabs"), name
        assert not (violations := axe_source() and self.accessibility_violations()), f"{name}: {violations}"

    def is_quiet(self, *expected):
        """The browser logs each refused request. On a busy machine any may get 503, which the page retries."""
        assert not (errors := self.errors("|".join(["status of 503", *expected]))), errors


def fill_cluster(cluster):
    until(lambda: all(is_joined(member) for member in cluster.members), "three brokers")
    cluster.weir("topic", "create", "orders", "-p", "3", "-r", "3")
    cluster.weir("topic", "create", "odd", "jobs", "-r", "3")
    cluster.weir("topic", "create", *(f"spare-{n:02}" for n in range(SPARE_TOPICS)), "-r", "1")
    cluster.produce("orders", [{"partition": n % 3, "key": f"customer-{n % 40}", "value": {"order": n, "status": "paid"},
                                "headers": [{"key": "region", "value": "north" if n < 7 else "south"}]} for n in range(ORDERS)])
    cluster.produce("odd", [
        {"key": MARKUP, "value": MARKUP, "headers": [{"key": MARKUP, "value": MARKUP}], "timestamp": 1_700_000_000_000},
        {"key": "binary", "value_base64": base64.b64encode(b"\xff\xfe\x00Weir").decode(), "timestamp": 1_700_000_060_000},
        {"key": "tombstone", "value": None, "timestamp": 1_700_000_120_000},
        {"key": "big", "value": f'{{"id":{BIG_NUMBER},"price":1.10,"tags":[]}}', "timestamp": 1_700_000_180_000}])
    cluster.weir("consume", "orders", "--group", "billing", "-n", "40")
    cluster.weir("consume", "odd", "--group", ODD_GROUP, "-n", "1")
    cluster.weir("share", "create", "mailers", "jobs")
    cluster.weir("produce", "jobs", "poison", "welcome", "receipt")
    cluster.weir("share", "work", "mailers", "jobs", "-n", "1", "--", "sh", "-c", "exit 65")
    cluster.weir("acl", "add", "guest", "--operation", "Describe", "--topic", "orders")
    cluster.wait_until_healthy()


def is_joined(member):
    try:
        with login(member.at, "admin") as client:
            return len(client.call("metadata", 12, topics=[])["brokers"]) == 3
    except ConnectionError:
        return False


def login_leads_to_the_linked_screen(page, _):
    page.go("topics/orders/partitions")
    page.log_in("admin", "wrong")
    page.wait(lambda: page.count("[role=alert]"), "the refusal")
    page.inspect("login")
    page.log_in("admin")
    page.sees("Offsets retained", str(ORDERS))
    page.inspect("topic-partitions")
    page.is_quiet("status of 401")


def overview_shows_health_traffic_and_lag(page, cluster):
    page.click("Overview")
    page.sees("The cluster is healthy.", "3 of 3 nodes up", "billing", ODD_GROUP, "Node 3", "free of")

    def every_series_is_drawn():
        cluster.weir("produce", "spare-00", "traffic")
        return page.count(".plot g:has(.line)") == 6
    page.wait(every_series_is_drawn, "a line for each series")
    page.inspect("overview")
    page.is_quiet()


def topics_are_paged_and_searched_by_keyboard(page, cluster):
    page.click("Topics")
    page.sees(f"1–50 of {SPARE_TOPICS + 4}")
    page.inspect("topics")
    page.click("Next page")
    page.sees("spare-54")
    page.press("/ord")
    page.sees("1 in total")
    page.reload()
    page.sees("1 in total", "orders")

    page.press("/")
    cluster.weir("topic", "create", "orders-eu", "-r", "3")
    page.sees("orders-eu")
    assert page.run("return [document.activeElement.name, document.activeElement.value]") == ["q", "ord"], "a refresh took the focus"
    page.wait(lambda: page.press(TAB) or page.run("return document.activeElement.innerText") == "orders", "the link to get the focus")
    page.press(ENTER)
    page.has_records(100)
    assert page.run("return document.activeElement.localName") == "h1"
    page.is_quiet()


def messages_are_browsed_and_filtered(page, _):
    page.go("topics/orders")
    page.has_records(100)
    page.click("Load older")
    page.has_records(200)
    page.choose("start", "start")
    page.has_records(100)
    for number in 200, ORDERS:
        page.click("Load more")
        page.has_records(number)
    page.fill(key="customer-39" + ENTER)
    page.has_records(ORDERS // 40)
    page.fill(key="", header="region=north" + ENTER)
    page.has_records(7)
    page.fill(header="", text='"order":123,' + ENTER)
    page.has_records(1)
    page.fill(text="nowhere" + ENTER)
    page.sees("No records match")

    page.go("topics/orders/messages?partition=1")
    page.has_records(ORDERS // 3)
    page.choose("start", "offset")
    page.fill(offset="75" + ENTER)
    page.has_records(5)
    page.go("topics/odd/messages?from=@1700000100000")
    page.has_records(2)
    page.click("Search")  # the form has taken the time from the address
    page.has_records(2)
    page.is_quiet()


def records_are_shown_exactly_and_as_text(page, _):
    page.go("topics/odd")
    page.has_records(4)
    for offset in range(4):
        page.click(f"Details of record 0:{offset}")
    page.sees(f'"id": {BIG_NUMBER},\n  "price": 1.10,\n  "tags": []', "ff fe 00 57 65 69 72", "...Weir", MARKUP, within="pre")
    page.sees("null (a tombstone)")
    page.sees(f"{MARKUP}\n{MARKUP}", within=".pairs")
    page.inspect("messages")
    page.click("Hex")
    page.sees("7b 22 69 64 22", within="pre")
    page.is_quiet()


def a_topic_is_created_tailed_changed_and_deleted(page, cluster):
    page.click("Topics")
    page.click("Create topic")
    page.fill(topic="not valid", partitions="2", replicas="3", retention="1d" + ENTER)
    page.wait(lambda: page.count("dialog .notice.bad"), "the refusal")
    page.inspect("create-topic")
    page.fill(topic="fresh" + ENTER)
    page.sees("No records")
    page.click("Produce")
    page.fill(key="k", value="typed", headers="a=b=c", partition="1")
    page.confirm("Produce", "Written to partition 1 at offset 0.")
    [record] = cluster.rows("consume", "fresh", "-e")
    assert (record["key"], record["value"], record["headers"]) == ("k", "typed", [{"key": "a", "value": "b=c"}]), record

    page.has_records(1)
    page.click("Live tail")
    cluster.weir("produce", "fresh", "arrived")
    page.has_records(2)
    page.sees("arrived", within=f"{RECORD_ROWS}:first-child")

    page.act("click", ".tabs a", "Partitions")
    page.click("Add partitions")
    page.confirm("Add partitions", "fresh has 3 partitions now.")
    page.sees("3 in total")

    page.click("Settings")
    page.click("Edit retention.ms")
    page.fill(value="2d")
    page.confirm("Save", "Saved retention.ms.")
    page.sees("172800000 · 2 d")
    page.inspect("settings")
    page.click("Reset retention.ms")
    page.confirm("Reset", "Reset retention.ms.")
    page.sees("604800000 · 7 d")

    page.click("Delete")
    page.fill(name="other" + ENTER)
    page.sees("The name does not match.")
    page.fill(name="fresh")
    page.confirm("Delete topic", "Deleted topic fresh.")
    page.go("topics/fresh/partitions")
    page.sees("Not found")
    page.is_quiet("status of 40[049]")


def a_group_is_inspected_and_reset(page, cluster):
    page.click("Groups")
    page.sees("billing", "mailers")
    page.inspect("groups")
    page.click(ODD_GROUP)
    page.sees(ODD_GROUP, within="h1")
    page.sees("Lag in records", "odd")
    assert page.run("return location.hash") == "#/groups/" + urllib.parse.quote(ODD_GROUP, safe="")
    page.click("Delete")
    page.fill(name=ODD_GROUP)
    page.confirm("Delete group", f"Deleted group {ODD_GROUP}.")

    page.go("topics/orders/groups")
    page.sees("1 in total")
    page.click("billing")
    page.sees(str(ORDERS - 40), within=".legend")
    page.inspect("group")
    page.click("Reset offsets")
    page.click("Preview")
    page.sees("read 40 records again and skip 0")
    page.choose("target", "end")
    page.click("Preview")
    page.sees(f"read 0 records again and skip {ORDERS - 40}")
    page.inspect("reset")
    assert cluster.rows("group", "list", "billing")[0]["lag"] == ORDERS - 40, "the preview changed the offsets"
    page.confirm("Reset offsets", "Reset the offsets of 3 partitions.")
    page.sees("Caught up")

    with Running(command(cluster.at, "consume", "orders", "--group", "billing")) as consumer:
        page.click("Members")
        page.sees("weir-cli", "orders 0, 1, 2")
        page.inspect("members")
        consumer.stop()
    page.click("Rebalances")
    page.sees("Joined", "Rebalanced", "Left")
    page.inspect("rebalances")
    page.is_quiet("status of 404")  # a refresh may fall just after the deletion


def a_dead_letter_is_inspected_and_redriven(page, cluster):
    page.click("Queues")
    page.sees("mailers", "jobs")
    page.inspect("queues")
    page.click("mailers")
    page.sees("Ready\n2", within=".figures")
    page.inspect("queue")
    with Running(command(cluster.at, "share", "work", "mailers", "jobs", "-n", "1", "--", "sh", "-c",
                         f"while [ -d {cluster.folder} ] && [ ! -e {cluster.folder}/done ]; do sleep 0.1; done")) as worker:
        page.click("In flight")
        page.sees("Locked")
        page.inspect("in-flight")
        pathlib.Path(cluster.folder, "done").touch()
        until(lambda: worker.process.poll() == 0, "the worker to finish")
    page.click("Dead letters")
    page.click("Details of record 0:0")
    page.sees("poison", "rejected · ", "Original record: jobs, partition 0, offset 0")
    page.inspect("dead-letters")
    page.click("Redrive")
    page.click("Preview")
    page.sees("1 record will be sent back")
    page.confirm("Redrive", "1 record sent back to the queue.")
    page.sees("No dead letters")
    assert cluster.weir("consume", "jobs", "--from", "-1", "-e") == "poison\n"

    cluster.weir("share", "work", "mailers", "jobs", "-n", "2", "--", "sh", "-c", "exit 65")
    page.sees("2 pending")
    page.click("Discard")
    page.fill(limit="1" + ENTER)
    page.confirm("Discard", "1 record discarded.")
    page.sees("1 pending")
    page.is_quiet()


def begin_transaction(cluster, name):
    with login(cluster.members[0].at, "admin") as client:
        node = accept(client.call("find_coordinator", 3, key=name, key_type=1), "coordinator")["node_id"]
    with login(cluster.members[node - 1].at, "admin") as client:
        producer = accept(client.call("init_producer_id", 4, transactional_id=name, transaction_timeout_ms=600_000), "init")
        answer = client.call("add_partitions_to_txn", 3, v3_and_below_transactional_id=name, v3_and_below_producer_id=producer["producer_id"],
                             v3_and_below_producer_epoch=producer["producer_epoch"], v3_and_below_topics=[{"name": "odd", "partitions": [0]}])
        result = answer["results_by_topic_v3_and_below"][0]["results_by_partition"][0]
        accept({"error_code": result["partition_error_code"]}, "add a partition")


def cluster_screens_show_nodes_moves_and_transactions(page, cluster):
    page.click("Cluster")
    page.sees("Controller", "rack3", "Metadata quorum", "Silent for")
    page.inspect("nodes")
    page.click("Partitions")
    page.sees("orders")
    page.inspect("partitions")

    patiently(begin_transaction, cluster, "payments-1")
    page.click("Transactions")
    page.sees("payments-1", "Ongoing")
    page.inspect("transactions")
    page.click("Abort")
    page.confirm("Abort transaction", "Aborted the transaction of payments-1.")
    page.sees("No open transactions")

    cluster.weir("produce", "spare-01", stdin=("x" * 100_000 + "\n") * 100)
    target = cluster.rows("partition", "list", "spare-01")[0]["leader"] % 3 + 1
    with Running(command(cluster.at, "partition", "move", "spare-01", "--onto", str(target), "--throttle", "10KiB")):
        page.click("Reassignments")
        page.sees("spare-01", f"adding {target}", "%")
        page.inspect("reassignments")
    cluster.weir("partition", "move", "spare-01", "--cancel")
    page.click("Quotas")
    page.sees("No quotas")
    page.click("Settings")
    page.sees("log.")
    page.click("Partitions")
    page.click("Elect preferred leaders")
    page.click("Preview")
    page.confirm("Elect leaders", "Ran an election")
    page.is_quiet()


def users_and_acls_are_managed(page, cluster):
    page.go("cluster/users")
    page.click("Create user")
    page.fill(user="carol", password="only-for-tests")
    page.confirm("Create user", "Created user carol.")
    page.sees("SCRAM-SHA-512")
    page.inspect("users")
    page.click("Change the password of carol")
    page.fill(password="another-for-tests")
    page.confirm("Change password", "Changed the password of carol.")
    page.click("Delete carol")
    page.fill(name="carol")
    page.confirm("Delete user", "Deleted user carol.")
    page.sees("No SCRAM users")
    page.click("ACLs")
    page.click("Add ACL")
    page.fill(principal="carol", name="pay")
    page.click("The name is a prefix")
    page.confirm("Add ACL", "Added 1 ACL.")
    page.sees("User:carol", "Topic prefix pay")
    page.inspect("acls")
    page.click("Delete this ACL of User:carol")
    page.press(ESCAPE)
    page.click("Delete this ACL of User:carol")
    page.confirm("Delete ACL", "Deleted 1 ACL.")
    until(lambda: [acl["principal"] for acl in cluster.rows("acl", "list")] == ["User:guest"], "only the guest's ACL to remain")
    page.is_quiet()


def a_preview_is_not_confirmed_by_accident(page, _):
    page.go("groups/billing")
    page.click("Reset offsets")
    page.click("Preview")
    page.sees("records again")
    assert page.run("""const button = document.querySelector("dialog [type=submit]"), how = {bubbles: true, cancelable: true};
        return [new MouseEvent("click", {...how, detail: 2}), new KeyboardEvent("keydown", {...how, key: "Enter", repeat: true})]
            .map((event) => button.dispatchEvent(event))""") == [False, False], "a double click or a held key submits"
    page.run("document.querySelector('dialog [name=partitions]').value = '1'")  # a change without an input event
    page.click("Reset offsets")
    page.wait(lambda: page.count("dialog tbody tr") == 1, "a new preview")

    page.intercept("/seek", "new Promise((resolve) => (window.answer = resolve))")
    page.click("Reset offsets")
    page.press(ESCAPE)
    page.run("answer([409, {error: 'the group has members'}])")
    page.sees("Reset offsets failed. The group has members.", within="#toast")
    page.intercept("/seek", "Promise.reject(new TypeError())")
    page.click("Reset offsets")
    page.click("Preview")
    page.sees("It may have carried out the request")
    page.reload()
    page.is_quiet()


def incomplete_and_old_data_is_marked(page, _):
    partial = "[200, {items: [], total: 0, partial: true, messages: ['node 3 is down'], cursor: '', scanned: 0, at_end: true}]"
    for request, screen, wrong in ("/groups?", "overview", "No group"), ("/transactions", "cluster/transactions", "No open"), (
            "/search", "topics/orders", "No records"), ("/queues?", "queues/mailers", "No partitions"):
        page.intercept(request, partial)
        page.go(screen)
        page.sees("This is incomplete: node 3 is down")
        assert wrong not in page.text("main"), screen
    page.go("overview")
    page.sees("The lag of some groups is unknown")
    page.intercept("/groups?", "[503, {error: 'the request took too long'}]")
    page.sees("The request took too long. Showing data from", within="main")
    page.inspect("stale")
    page.reload()
    page.is_quiet()


def odd_names_and_large_values_are_explained(page, cluster):
    page.go("groups/./rebalances")  # would be the group named "events"
    page.sees('A browser cannot put the name "." into a URL.')
    cluster.weir("produce", "spare-02", stdin="x" * 300_000 + "\n")
    page.go("topics/spare-02")
    page.click("Details of record 0:0")
    page.wait(lambda: page.count("[aria-label='Download the start of the value']"), "the download button")
    page.is_quiet()


def the_page_works_without_local_storage(page, _):
    script = page.devtools("Page.addScriptToEvaluateOnNewDocument",
                           source="Object.defineProperty(window, 'localStorage', {get() { throw new DOMException('', 'SecurityError'); }})")
    try:
        page.reload()
        page.click("Switch between light and dark")
    finally:
        page.devtools("Page.removeScriptToEvaluateOnNewDocument", **script)
        page.reload()
    page.is_quiet()


def dark_theme_and_phone_layout(page, _):
    page.click("Switch between light and dark")
    page.resize(390, 800)
    try:
        for path, text in ("overview", "free of"), ("groups", "billing"), ("topics/odd", "tombstone"):
            page.go(path)
            page.sees(text)
            page.inspect(f"phone-{path.partition('/')[0]}")
        page.click("Details of record 0:3")
        page.inspect("phone-record")
        assert page.run("return getComputedStyle(document.body).colorScheme") == "dark"
    finally:
        page.resize(1280, 800)
        page.click("Switch between light and dark")
    page.is_quiet()


def modules_keep_64_bit_integers_and_calculate_quantiles(page, _):
    def evaluate(module, expression):
        return page.run(f"return import('{page.base}{module}.js').then((m) => {expression})")
    assert evaluate("json", """m.parseExact('[9223372036854775807, 12, "9223372036854775807 \\\\""]')""") == [
        "9223372036854775807", 12, '9223372036854775807 "']
    assert evaluate("format", "[m.count('9223372036854775807'), m.time('9223372036854775807'), m.duration(90000), m.bytes(1536)]") == [
        "9,223,372,036,854,775,807", "9223372036854775807", "1 min 30 s", "1.5 KiB"]
    assert evaluate("reader", "m.offsetsRetained({start: '9223372036854775800', end: '9223372036854775807'})") == 7
    buckets = "[{le_us: 1000, count: 10}, {le_us: 3000, count: 90}, {le_us: null, count: 100}]"
    assert evaluate("traffic", f"[m.quantileMs({buckets}, 0.5), m.quantileMs({buckets}, 0.99), m.quantileMs([], 0.5)]") == [2, 3, None]


def a_restricted_listener_is_explained(page, _):
    """Only a client on another machine gets such a session, so this changes the session in the page."""
    page.go("overview")
    page.run(f"return import('{page.base}api.js').then((m) => Object.assign(m.session, {{can_write: false, can_read_records: false}}))")
    page.go("topics/orders")
    page.sees("Read-only", "Record contents are hidden")
    assert page.count(".page-header button:disabled") == page.count(".page-header button") == 2
    page.inspect("restricted")
    page.reload()
    page.is_quiet()


def failed_nodes_are_reported_and_the_page_recovers(page, cluster):
    serving, _, other = cluster.members
    page.go("overview")
    page.sees("3 of 3 nodes up")
    other.end(signal.SIGKILL)
    try:
        page.sees("The cluster has", "2 of 3 nodes up", within=".health")
        page.sees("ode 3", within=".health li")
        page.sees("Node 3\nNo answer", within=".disks")
        page.inspect("node-down")
    finally:
        other.start()
    page.go("topics")
    page.sees("spare-01")
    serving.end(signal.SIGKILL)
    try:
        page.sees("This node is not responding.", "spare-01")
        page.inspect("unreachable")
    finally:
        serving.start()
    page.sees("Log in to Weir")  # sessions do not survive a restart
    cluster.wait_until_healthy()
    page.log_in("admin")
    page.sees("spare-01")
    assert page.text("#banner") == ""
    page.is_quiet("net::ERR_|status of 40[19]")


def a_user_with_few_rights_sees_little(page, _):
    page.click("Log out")
    page.log_in("guest")
    page.sees("guest", within="#sidebar")
    page.go("topics")
    page.sees("orders", "1 in total")
    page.click("orders")
    page.sees("Not authorized")
    page.click("Produce")
    page.click("Produce")
    page.wait(lambda: page.count("dialog .notice.bad"), "the refusal")
    page.go("groups")
    page.sees("No groups")
    page.go("cluster/acls")
    page.sees("Not authorized")
    page.go("overview")
    page.sees("No problems in what you may see.", "No groups", "Not authorized")
    page.inspect("guest")
    page.is_quiet("status of 40[13]")


def main():
    tests = Tests()
    if program := missing("chromium", "chromedriver"):
        tests.skip("the console", f"{program} is not installed")
        tests.end()
    if not axe_source():
        tests.skip("the console's accessibility", "axe-core is not in the cache, and npm cannot fetch it")
    with ConsoleCluster() as cluster:
        fill_cluster(cluster)
        with Console(cluster) as page:
            for test in (login_leads_to_the_linked_screen, overview_shows_health_traffic_and_lag, topics_are_paged_and_searched_by_keyboard,
                         messages_are_browsed_and_filtered, records_are_shown_exactly_and_as_text,
                         a_topic_is_created_tailed_changed_and_deleted, a_group_is_inspected_and_reset, a_dead_letter_is_inspected_and_redriven,
                         cluster_screens_show_nodes_moves_and_transactions, users_and_acls_are_managed, a_preview_is_not_confirmed_by_accident,
                         incomplete_and_old_data_is_marked, odd_names_and_large_values_are_explained,
                         the_page_works_without_local_storage, dark_theme_and_phone_layout,
                         modules_keep_64_bit_integers_and_calculate_quantiles, a_restricted_listener_is_explained,
                         failed_nodes_are_reported_and_the_page_recovers, a_user_with_few_rights_sees_little):
                tests.test(test, page, cluster)
    tests.end()


if __name__ == "__main__":
    main()
