"""The part of console_test.py about schemas."""
from acl_cluster import login
from console_page import RECORD_ROWS
from node import until

BIG = str(2**63 - 1)
FIRST = '{"type":"record","name":"Invoice","doc":"<b>due</b>","fields":[{"name":"cents","type":"long"}]}'
CURRENCY = ',{"name":"currency","type":"string"%s}]}'


def write_schema(page, text):
    """Typing takes a request to the browser for each character."""
    page.wait(lambda: page.count("dialog [name=schema]"), "the form")
    page.run("const box = document.querySelector('[name=schema]'); box.value = arguments[0]; box.dispatchEvent(new Event('input', {bubbles: true}))", text)
    page.click("Preview")


def a_schema_is_added_used_and_compared(page, cluster):
    cluster.weir("topic", "create", "invoices", "-r", "3")
    with login(cluster.members[0].at, "admin") as client:
        until(lambda: "invoices" in client.topics(), "the topic on the console's node")
    page.go("topics/invoices/schemas")
    page.sees("No schemas for this topic")
    page.click("Add schema")
    write_schema(page, FIRST)
    page.confirm("Add", "Registered the schema")
    page.sees("<b>due</b>", "Backward")
    page.click("Add version")
    write_schema(page, FIRST[:-2] + CURRENCY % "")
    page.sees("not compatible", "currency", within="dialog")
    write_schema(page, FIRST[:-2] + CURRENCY % ',"default":"EUR"')
    page.click("Add")
    page.click("Changes since version 1")
    page.sees("currency", within="pre")
    page.inspect("schema-difference")

    page.go("topics/invoices")
    page.click("Produce")
    page.wait(lambda: page.count("[name=value_schema][value=invoices-value]"), "the topic's subject")
    page.fill(value=f'{{"cents":{BIG}}}')
    page.confirm("Produce", "Written to")
    page.go("topics/invoices/records?from=start&text=EUR")
    page.sees(f'{{"cents":{BIG},"currency":"EUR"}}')
    page.act("click", f"{RECORD_ROWS} button")
    page.sees(f'"cents": {BIG}', "Decoded with")
    page.act("click", ".record p a")
    page.sees("Changes since version 1", "Referenced by")
    page.inspect("schema")
    page.is_quiet()
