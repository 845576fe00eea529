/* tools/commands/consume_group.c: `weir consume --group`: reads the partitions that a consumer group assigns.
 *
 * FAILURE  At least once: an offset is committed only after standard output has been flushed. If the process is killed,
 *          or is removed from the group while its output blocks, the records since the last commit are delivered again.
 */
#include "tools/commands/consume_internal.h"

#include "base/env_linux.h"
#include "tools/admin/cluster.h"

#include <stdio.h>

static int fail_group(const struct consume *k, enum err e)
{
    const struct group_session *s = k->session;
    struct bytes what = arena_format(k->cli->arena, "group %.*s", BYTES_ARG(s->group));

    if (e == ERR_USAGE && s->error == KAFKA_INCONSISTENT_GROUP_PROTOCOL) {
        return cli_fail(
            k->cli, CLI_REFUSED,
            "cannot join %.*s: it is not a consumer group, or its members use none of the "
            "assignors range, "
            "roundrobin and cooperative-sticky\n  use another group, or read without --group",
            BYTES_ARG(what));
    }
    return e == ERR_USAGE ? cli_fail_kafka(k->cli, what, s->error, BYTES_NULL)
                          : cli_fail_err(k->cli, e, cli_cstr(k->cli->arena, what));
}

/* ---- joining ---- */

static int64_t committed_of(const struct offset_fetch_response_topics *all, struct bytes topic,
                            int32_t partition)
{
    for (int32_t i = 0; i < all->len; i++) {
        for (int32_t p = 0; bytes_equal(all->at[i].name, topic) && p < all->at[i].partitions.len;
             p++) {
            if (all->at[i].partitions.at[p].partition_index == partition) {
                return all->at[i].partitions.at[p].committed_offset;
            }
        }
    }
    return -1;
}

static int open_assigned(struct consume *k,
                         const struct consumer_protocol_assignment_assigned_partition *assigned,
                         const struct offset_fetch_response_topics *offsets)
{
    struct metadata_response_topic topic;
    int64_t *committed = ARENA_ARRAY(&k->scratch, int64_t, assigned->partitions.len);

    if (committed == NULL) {
        return cli_no_memory(k->cli);
    }
    for (int32_t i = 0; i < assigned->partitions.len; i++) {
        committed[i] = committed_of(offsets, assigned->topic, assigned->partitions.at[i]);
    }
    CLI_TRY(cluster_topic(k->cli, &k->scratch, assigned->topic, &topic));
    return consume_open_source(k, &topic, assigned->partitions, committed);
}

static void show_assignment(const struct consume *k)
{
    (void)fprintf(stderr, "joined group %.*s; assigned:%s", BYTES_ARG(k->session->group),
                  k->sources == NULL ? " no partitions" : "");
    for (const struct consume_source *s = k->sources; s != NULL; s = s->next) {
        (void)fprintf(stderr, " %.*s[", BYTES_ARG(s->topic));
        for (int32_t i = 0; i < s->count; i++) {
            (void)fprintf(stderr, "%d%c", s->partitions[i].index, i + 1 < s->count ? ',' : ']');
        }
    }
    (void)fputc('\n', stderr);
}

int consume_group_join(struct consume *k)
{
    const struct consumer_protocol_assignment_assigned_partitions *assigned =
        &k->session->assignment.assigned_partitions;
    struct metadata_response_topics topics = {0};
    struct offset_fetch_response_topics offsets = {0};

    consume_close_sources(k);
    CLI_TRY(consume_topics(k, true, &topics));
    struct string_array names = string_array_new(&k->scratch, topics.len);
    for (int32_t i = 0; i < names.len; i++) {
        names.at[i] = topics.at[i].name;
    }
    k->layout = topics_layout(&topics);
    enum err e = group_session_join(k->session, names);
    e = e == OK ? group_session_offsets(k->session, &k->scratch, &offsets) : e;
    if (e != OK) {
        return env_linux_stop_asked() ? CLI_INTERRUPTED : fail_group(k, e);
    }
    for (int32_t i = 0; i < assigned->len; i++) {
        if (assigned->at[i].partitions.len > 0) {
            CLI_TRY(open_assigned(k, &assigned->at[i], &offsets));
        }
    }
    if (k->cli->terminal_err) {
        show_assignment(k);
    }
    return CLI_OK;
}

int consume_group_reload(struct consume *k, const struct consume_source *s)
{
    struct offset_fetch_response_topics offsets = {0};
    const enum err e = group_session_offsets(k->session, &k->scratch, &offsets);

    if (e != OK) {
        return env_linux_stop_asked() ? CLI_INTERRUPTED : fail_group(k, e);
    }
    for (int32_t i = 0; i < s->count; i++) {
        s->committed[i] = committed_of(&offsets, s->topic, s->partitions[i].index);
    }
    return CLI_OK;
}

/* ---- committing ---- */

/* Builds the commit request's topics from the positions that changed since the last commit. */
static struct offset_commit_request_topics changed_offsets(struct consume *k)
{
    struct offset_commit_request_topics topics = offset_commit_request_topics_new(
        &k->scratch, k->session->assignment.assigned_partitions.len);
    int32_t len = 0;

    for (const struct consume_source *s = k->sources; s != NULL && len < topics.len; s = s->next) {
        struct offset_commit_request_partitions changed =
            offset_commit_request_partitions_new(&k->scratch, s->count);
        int32_t count = 0;
        for (int32_t i = 0; i < changed.len; i++) {
            if (s->partitions[i].at != s->committed[i]) {
                changed.at[count].partition_index = s->partitions[i].index;
                changed.at[count].committed_leader_epoch =
                    s->partitions[i].epoch > 0 ? s->partitions[i].epoch : -1;
                changed.at[count++].committed_offset = s->partitions[i].at;
            }
        }
        changed.len = count;
        topics.at[len].name = s->topic;
        topics.at[len].partitions = changed;
        len += count > 0;
    }
    topics.len = len;
    return topics;
}

/* Flushes standard output and commits. If the flush fails, returns ERR_IO without committing. Other errors are those of
 * group_session_commit(). */
static enum err commit(struct consume *k)
{
    if (fflush(stdout) != 0 || ferror(stdout)) {
        return fail(ERR_IO, "cannot write to standard output; the last records were not committed");
    }
    struct offset_commit_request_topics offsets = changed_offsets(k);
    if (offsets.len == 0) {
        return OK;
    }
    TRY(group_session_commit(k->session, offsets));
    for (struct consume_source *s = k->sources; s != NULL; s = s->next) {
        for (int32_t i = 0; i < s->count; i++) {
            s->committed[i] = s->partitions[i].at;
        }
    }
    return OK;
}

static int report_lost_commit(const struct consume *k, int exit)
{
    return cli_fail(k->cli, exit,
                    "group %.*s rejected the commit (%s); the last records will be delivered again",
                    BYTES_ARG(k->session->group), err_reason());
}

/* Sets *changed if topics or partitions have changed. The group leader also checks the topics of the other members. */
static int check_layout(struct consume *k, bool *changed)
{
    const struct string_array *led = &k->session->led_topics;
    struct metadata_response_topics topics = {0};
    struct metadata_response m;

    CLI_TRY(consume_topics(k, false, &topics));
    *changed = topics_layout(&topics) != k->layout;
    if (led->len > 0 && client_metadata(k->cli->client, &k->scratch, led->at, led->len, &m) == OK) {
        *changed = *changed || topics_layout(&m.topics) != k->session->led_layout;
    }
    return CLI_OK;
}

int consume_group_maintain(struct consume *k, bool check_topics, bool *rejoined)
{
    enum err e = commit(k);

    if (e == ERR_AGAIN) {
        (void)report_lost_commit(k, CLI_OK);
    }
    e = e == OK ? group_session_heartbeat(k->session) : e;
    *rejoined = e == ERR_AGAIN;
    if (e == OK && check_topics) {
        CLI_TRY(check_layout(k, rejoined));
    } else if (e != OK && e != ERR_AGAIN) {
        return env_linux_stop_asked() ? CLI_INTERRUPTED : fail_group(k, e);
    }
    return *rejoined ? consume_group_join(k) : CLI_OK;
}

int consume_group_leave(struct consume *k)
{
    client_ignore_stop(k->cli->client);
    enum err e = commit(k);
    int exit = e == OK          ? CLI_OK
               : e == ERR_AGAIN ? report_lost_commit(k, CLI_PARTLY)
                                : fail_group(k, e);

    group_session_leave(k->session);
    return exit;
}
