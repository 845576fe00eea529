"""console_test.py's test of a streams group."""
from acl_cluster import login
from ask import GROUP, accept, patiently
from streams_member import StreamsMember, settle, word_count


def a_streams_group_shows_its_status_and_tasks(page, cluster):
    with login(cluster.members[0].at, "admin") as admin:
        admin.alter(GROUP, "wordcount", {"streams.initial.rebalance.delay.ms": "0", "streams.assignment.interval.ms": "0"})
        found = patiently(lambda: accept(admin.call("find_coordinator", 3, key="wordcount"), "coordinator"))
    with login(f"{found['host']}:{found['port']}", "admin") as client:
        member = StreamsMember(client, "wordcount", "a", word_count("wordcount", "lines"), user_endpoint={"host": "<b>app</b>", "port": 80})
        page.go("groups")
        page.sees("wordcount\tNot ready")
        page.click("wordcount")
        page.sees("Source topics lines are missing.", "weir topic create")
        member.beat()
        client.create("lines", 2, replicas=3)
        settle([member], 4)
        page.click("Members")
        page.sees("0_0, 0_1, 1_0, 1_1", "<b>app</b>:80", "wordcount-changelog")
        page.inspect("streams")
        member.leave()
    page.go("overview")
    cluster.weir("group", "delete", "wordcount", "--yes")
    cluster.weir("topic", "delete", "lines", "wordcount-changelog", "wordcount-repartition", "--yes")
    page.is_quiet("status of 404")  # a refresh may fall just after the deletion
