"""The parts of console_test.py about finding, downloading and writing records."""
import base64
import json

from browser import ENTER
from console_page import BIG_NUMBER, MARKUP, ORDERS

DOWNLOAD = "Download these records as JSON lines"


def records_are_browsed_and_filtered(page, _):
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

    page.go("topics/orders/records?partition=1")
    page.has_records(ORDERS // 3)
    page.choose("start", "offset")
    page.fill(offset="75" + ENTER)
    page.has_records(5)
    page.go("topics/odd/messages?from=@1700000100000")  # the tab's earlier address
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
    page.inspect("records")
    page.click("Hex")
    page.sees("7b 22 69 64 22", within="pre")
    page.is_quiet()


def the_newest_records_are_the_newest(page, cluster):
    cluster.weir("topic", "create", "skewed", "-p", "40", "-r", "1")
    cluster.produce("skewed", [{"partition": n, "value": "old", "timestamp": 1_700_000_000_000} for n in range(40)] + [
        {"partition": 7 if n % 10 else 9, "value": f"new {n}", "timestamp": 1_700_000_001_000 + n} for n in range(300)])
    page.go("topics/skewed")
    page.has_records(100)
    assert page.values() == [f"new {n}" for n in range(299, 199, -1)]
    page.click("Load older")
    page.has_records(200)
    assert page.values() == [f"new {n}" for n in range(299, 99, -1)]
    page.is_quiet()


def transactions_hide_no_records_silently(page, cluster):
    cluster.weir("produce", "spare-03", stdin="".join(f"good {n}\n" for n in range(4000)))
    cluster.transact("rolled-back", "spare-03", 3000, abort=True)
    page.go("topics/spare-03")
    page.has_records(100)
    assert page.values() == [f"good {n}" for n in range(3999, 3899, -1)]

    cluster.transact("payments-1", "spare-04", 1)  # the test of the cluster's screens aborts it
    cluster.weir("produce", "spare-04", "first", "second")
    page.go("topics/spare-04")
    page.sees("An open transaction (payments-1) hides up to 3 newer records in partition 0.", "No records before the open transaction")
    page.inspect("open-transaction")
    page.click("Include uncommitted")
    page.has_records(3)
    assert page.values() == ["second", "first", "v"]
    page.is_quiet()


def downloads_are_whole_and_in_offset_order(page, cluster):
    large = ["€" * 300_000, base64.b64encode(b"a" * 300_000 + b"\xff" * 300_001).decode()]
    cluster.produce("spare-02", [{"key": "k", "value": "created"}, {"key": "k", "value": large[0]}, {"value_base64": large[1]},
                                 {"key": "k", "value": None}])
    page.go("topics/spare-02")
    page.has_records(4)
    assert [json.loads(line) for line in page.download(DOWNLOAD).splitlines()] == cluster.rows("consume", "spare-02", "-e")
    page.click("Details of record 0:1")
    page.sees("This is the start of a value of 879 KiB.")
    assert page.download("Download the value") == large[0]
    page.is_quiet()


def a_record_is_sent_again_and_a_topic_is_emptied(page, cluster):
    exact = {"key_base64": "/wA=", "value": "a\r\nb", "headers": [{"key": "h", "value": None}]}
    cluster.produce("spare-05", [exact, {"key": "k", "value": "\nsecond", "headers": {"a": "b=c", "weir-id": "once"}}])
    page.go("topics/spare-05")
    page.click("Details of record 0:0")
    page.click("Send again")
    page.confirm("Send", "Written to partition 0 at offset 2.")
    page.has_records(3)
    page.click("Details of record 0:1")
    page.click("Send again")
    page.fill(key="other")
    page.inspect("send-again")
    page.confirm("Send", "Written to partition 0 at offset 3.")
    first, second = cluster.rows("consume", "spare-05", "-e")[2:]
    assert exact.items() <= first.items(), first
    assert (second["key"], second["value"], second["headers"]) == ("other", "\nsecond", [{"key": "a", "value": "b=c"}]), second

    page.click("Empty")
    page.fill(name="spare-05")
    page.confirm("Empty topic", "Emptied topic spare-05.")
    page.sees("No records")
    page.is_quiet()


TESTS = (records_are_browsed_and_filtered, records_are_shown_exactly_and_as_text, the_newest_records_are_the_newest,
         transactions_hide_no_records_silently, downloads_are_whole_and_in_offset_order, a_record_is_sent_again_and_a_topic_is_emptied)
