"""The console's screens of cluster links. console_test.py runs this."""
from cli import weir
from links import small_node


def a_link_is_created_paused_and_failed_over(page, cluster):
    with small_node() as source:
        weir(source.at, "produce", "imported", "a", "b", env={"WEIR_COMMAND_CONFIG": ""})
        page.go("links")
        page.sees("No links")
        page.click("Create link")
        page.fill(link="old", source=source.at, topics="imported")
        page.click("Preview")
        page.sees("1 topic with", within="dialog")
        page.inspect("link-form")
        page.confirm("Create link", "Created link old.")
        page.sees("imported", "Copying")
        page.inspect("link")
        page.click("imported")
        page.sees("Source end")
        page.go("links/old")
        page.click("Pause")
        page.confirm("Pause", "Paused.")
        page.sees("The link is paused.")
        page.click("Fail over")
        page.fill(name="old")
        page.confirm("Fail over link", "Failed over link old.")
        page.sees("Ended")
        page.click("Delete")
        page.fill(name="old")
        page.confirm("Delete link", "Deleted link old.")
        page.sees("No links")
    cluster.weir("topic", "delete", "imported", "--yes")
    page.is_quiet("status of 404")
