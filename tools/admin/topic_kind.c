/* tools/admin/topic_kind.c: combines DescribeSqsQueue, DescribeRemoteLogs, DescribeLogDirs and DescribeLinks.
 *
 * A list needs one request for each thousand topics, up to two for each broker, and one if it has mirrors.
 */
#include "tools/admin/topic_kind.h"

#include "protocol/queue_stop.h"
#include "schema/describe_log_dirs.h"
#include "schema/describe_remote_logs.h"
#include "tools/admin/feature_level.h"
#include "tools/links/link_view.h"

enum { KINDS_FEATURE_LEVEL = 7, TOPICS_PER_REQUEST = 1000, EFFECTS_MAX = 7, QUEUES_NAMED = 10 };

struct topic_kind *topic_kinds_by_name(struct cli *c, struct string_array names, bool with_details)
{
    struct topic_kind *all = ARENA_ARRAY(c->arena, struct topic_kind, names.len);
    int32_t step = with_details ? 1 : TOPICS_PER_REQUEST;
    int level = -1;

    if (all == NULL || names.len == 0) {
        return all;
    }
    bool has_failed = feature_level_of_broker(c, CLIENT_ANY_BROKER, &level) != OK;

    for (int32_t first = 0; !has_failed && level >= KINDS_FEATURE_LEVEL && first < names.len;
         first += step) {
        const struct describe_sqs_queue_request rq = {
            .group_id = BYTES(""),
            .topics = {names.at + first, MIN(step, names.len - first)},
            .with_details = with_details};
        struct describe_sqs_queue_response rs;
        struct client_call call = {.broker = CLIENT_ANY_BROKER,
                                   .api = API_DESCRIBE_SQS_QUEUE,
                                   .request = &rq,
                                   .response = &rs,
                                   .changes_nothing = true};

        has_failed = client_do(c->client, &call, c->arena) != OK || rs.topics.len != rq.topics.len;
        for (int32_t i = 0; !has_failed && i < rs.topics.len; i++) {
            all[first + i].facts = rs.topics.at[i];
        }
    }
    for (int32_t i = 0; i < names.len; i++) {
        all[i].has_failed = has_failed && !all[i].facts.is_known;
    }
    return all;
}

/* Keeps the first of the most severe problems. */
static void report(struct cli *c, struct topic_kind *k, enum topic_condition condition,
                   const char *what, struct bytes cause)
{
    if (condition > k->condition) {
        k->condition = condition;
        k->problem = cause.len == 0 ? bytes_of(what)
                                    : arena_format(c->arena, "%s: %.*s", what, BYTES_ARG(cause));
    }
}

/* ---- tiering ---- */

struct tiered_topic {
    const struct metadata_response_topic *topic;
    struct topic_kind *kind;
    int32_t measured; /* partitions */
    int64_t bytes;
};

static bool is_led_by(const struct metadata_response_topic *t, int32_t partition, int32_t broker)
{
    return partition >= 0 && partition < t->partitions.len &&
           t->partitions.at[partition].leader_id == broker;
}

static void add_partition(struct cli *c, struct tiered_topic *t,
                          const struct describe_remote_logs_response_partition *p)
{
    if (p->failure.at != NULL) {
        report(c, t->kind, TOPIC_FAILING, "tiered storage fails", p->failure);
    } else if (p->missing_offsets > 0) {
        report(c, t->kind, TOPIC_FAILING, "records are neither on disk nor in the object store",
               BYTES_NULL);
    } else if (bytes_equal(p->state, BYTES("paused"))) {
        report(c, t->kind, TOPIC_PAUSED, "uploads are paused", BYTES_NULL);
    }
    if (p->remote_bytes >= 0) {
        t->measured++;
        t->bytes += MIN(p->remote_bytes, INT64_MAX - t->bytes);
    }
}

static void ask_leader(struct cli *c, int32_t broker, struct string_array names,
                       struct tiered_topic *tiered)
{
    const struct describe_remote_logs_request rq = {.topics = names};
    struct describe_remote_logs_response rs;
    struct client_call call = {.broker = broker,
                               .api = API_DESCRIBE_REMOTE_LOGS,
                               .request = &rq,
                               .response = &rs,
                               .changes_nothing = true};

    if (client_do(c->client, &call, c->arena) != OK || rs.topics.len != names.len) {
        return;
    }
    for (int32_t i = 0; i < names.len && bytes_equal(rs.topics.at[i].name, names.at[i]); i++) {
        for (int32_t k = 0; k < rs.topics.at[i].partitions.len; k++) {
            const struct describe_remote_logs_response_partition *p =
                &rs.topics.at[i].partitions.at[k];

            if (is_led_by(tiered[i].topic, p->partition_index, broker)) {
                add_partition(c, &tiered[i], p);
            }
        }
        /* A partition with nothing to upload does not notice that the store is down. */
        if (rs.backup_failure.at != NULL) {
            report(c, tiered[i].kind, TOPIC_UNKNOWN, "the object store may be unavailable",
                   rs.backup_failure);
        }
    }
}

/* Returns false if out of memory. */
static bool check_tiering(struct cli *c, const struct metadata_response *m, struct topic_kind *all)
{
    struct tiered_topic *tiered = ARENA_ARRAY(c->arena, struct tiered_topic, m->topics.len);
    struct string_array names = {ARENA_ARRAY(c->arena, struct bytes, m->topics.len), 0};

    if (tiered == NULL || names.at == NULL) {
        return false;
    }
    for (int32_t i = 0; i < m->topics.len; i++) {
        all[i].remote_bytes = -1;
        if (all[i].facts.is_tiered) {
            tiered[names.len] = (struct tiered_topic){.topic = &m->topics.at[i], .kind = &all[i]};
            names.at[names.len++] = m->topics.at[i].name;
        }
    }
    for (int32_t i = 0; names.len > 0 && i < m->brokers.len; i++) {
        ask_leader(c, m->brokers.at[i].node_id, names, tiered);
    }
    for (const struct tiered_topic *t = tiered; t < tiered + names.len; t++) {
        if (t->measured == t->topic->partitions.len) {
            t->kind->remote_bytes = t->bytes;
        } else if (!t->kind->facts.is_restoring) {
            report(c, t->kind, TOPIC_UNKNOWN, "not every partition has reported on tiered storage",
                   BYTES_NULL);
        }
    }
    return true;
}

/* ---- stopped queues ---- */

static void report_stop(struct cli *c, const struct metadata_response *m, struct topic_kind *all,
                        struct bytes topic, struct bytes reason)
{
    for (int stop = QUEUE_RUNNING + 1; stop < QUEUE_STOP_COUNT; stop++) {
        const struct queue_stop_info *info = queue_stop_info((enum queue_stop)stop);
        const bool is_reason = bytes_equal(reason, bytes_of(info->name));

        for (int32_t i = 0; is_reason && i < m->topics.len; i++) {
            if (bytes_equal(m->topics.at[i].name, topic)) {
                report(c, &all[i], TOPIC_FAILING, "a queue or subscription is stopped",
                       bytes_of(info->what));
                return;
            }
        }
    }
}

static void take_stops(struct cli *c, const struct metadata_response *m, struct topic_kind *all,
                       const struct describe_log_dirs_response_result *dir)
{
    for (int32_t i = 0; i < dir->topics.len; i++) {
        for (int32_t k = 0; k < dir->topics.at[i].partitions.len; k++) {
            const struct string_array stops = dir->topics.at[i].partitions.at[k].weir_queue_stops;

            for (int32_t n = 0; n < stops.len; n++) {
                report_stop(c, m, all, dir->topics.at[i].name, stops.at[n]);
            }
        }
    }
}

static bool can_stop(const struct topic_kind *k)
{
    return k->facts.is_queue || k->facts.is_sqs || k->facts.sns_topic.at != NULL;
}

static void report_silent_leader(struct cli *c, const struct metadata_response *m,
                                 struct topic_kind *all, int32_t broker)
{
    for (int32_t i = 0; i < m->topics.len; i++) {
        for (int32_t k = 0; can_stop(&all[i]) && k < m->topics.at[i].partitions.len; k++) {
            if (is_led_by(&m->topics.at[i], k, broker)) {
                report(c, &all[i], TOPIC_UNKNOWN, "the state of its queues is unknown",
                       BYTES("a leader has not responded"));
                break;
            }
        }
    }
}

static void check_queues(struct cli *c, const struct metadata_response *m, struct topic_kind *all)
{
    struct describe_log_dirs_request rq = {.weir_faults = true};
    struct describe_log_dirs_response rs;

    rq.topics.at = ARENA_ARRAY(c->arena, struct describe_log_dirs_request_topic, m->topics.len);
    for (int32_t i = 0; rq.topics.at != NULL && i < m->topics.len; i++) {
        if (can_stop(&all[i]) && !all[i].facts.may_describe_cluster) {
            report(c, &all[i], TOPIC_UNKNOWN, "the state of its queues is unknown",
                   BYTES("it needs Describe on the cluster"));
        } else if (can_stop(&all[i])) {
            struct int32_array indexes = int32_array_new(c->arena, m->topics.at[i].partitions.len);

            for (int32_t k = 0; k < indexes.len; k++) {
                indexes.at[k] = k;
            }
            rq.topics.at[rq.topics.len++] = (struct describe_log_dirs_request_topic){
                .topic = m->topics.at[i].name, .partitions = indexes};
        }
    }
    for (int32_t i = 0; rq.topics.len > 0 && i < m->brokers.len; i++) {
        struct client_call call = {.broker = m->brokers.at[i].node_id,
                                   .api = API_DESCRIBE_LOG_DIRS,
                                   .request = &rq,
                                   .response = &rs};
        const bool has_answered =
            client_do(c->client, &call, c->arena) == OK && rs.error_code == KAFKA_NONE;

        if (!has_answered) {
            report_silent_leader(c, m, all, m->brokers.at[i].node_id);
        }
        for (int32_t k = 0; has_answered && k < rs.results.len; k++) {
            take_stops(c, m, all, &rs.results.at[k]);
        }
    }
}

/* ---- mirrors ---- */

static void check_mirror(struct cli *c, const struct describe_links_response *links,
                         struct bytes topic, struct topic_kind *k)
{
    const struct describe_links_response_link *link = NULL;

    for (int32_t i = 0; i < links->links.len; i++) {
        link = bytes_equal(links->links.at[i].name, k->facts.link) ? &links->links.at[i] : link;
    }
    const struct describe_links_response_mirror *m =
        link == NULL ? NULL : link_find_mirror(link, topic);

    if (m == NULL) {
        report(c, k, TOPIC_UNKNOWN, "the mirror's state is unknown",
               k->facts.link.at == NULL ? BYTES("it needs Describe on the cluster") : BYTES_NULL);
        return;
    }
    struct bytes message = link_mirror_message(c->arena, m);

    if (link_mirror_is(m, "stopped")) {
        report(c, k, TOPIC_FAILING, "the mirror has stopped", message);
    } else if (link->paused || link_mirror_is(m, "paused")) {
        report(c, k, TOPIC_PAUSED, "the mirror is paused", BYTES_NULL);
    } else if (bytes_equal(link->state, BYTES("unreachable")) ||
               bytes_equal(link->state, BYTES("unauthorized"))) {
        report(c, k, TOPIC_FAILING, "the mirror's link fails", link->message);
    } else if (link_mirror_lag(m).records < 0) {
        report(c, k, TOPIC_UNKNOWN, "the mirror's lag is unknown", message);
    } else if (message.len > 0) {
        report(c, k, link_mirror_is(m, "copying") ? TOPIC_FAILING : TOPIC_PAUSED,
               "the mirror is waiting", message);
    }
}

struct topic_kind *topic_kinds_load(struct cli *c, const struct metadata_response *m,
                                    bool with_details)
{
    struct string_array names = string_array_new(c->arena, m->topics.len);
    struct describe_links_response links = {0};
    bool has_links = false;

    for (int32_t i = 0; i < names.len; i++) {
        names.at[i] = m->topics.at[i].name;
    }
    struct topic_kind *all =
        names.len == m->topics.len ? topic_kinds_by_name(c, names, with_details) : NULL;

    if (all == NULL || !check_tiering(c, m, all)) {
        return NULL;
    }
    check_queues(c, m, all);
    for (int32_t i = 0; i < names.len; i++) {
        has_links |= all[i].facts.link.at != NULL;
    }
    if (has_links && link_query(c, c->arena, BYTES_NULL, true, &links) != OK) {
        links.links.len = 0;
    }
    for (int32_t i = 0; i < names.len; i++) {
        if (!all[i].facts.is_known) {
            report(c, &all[i], TOPIC_UNKNOWN, "the broker has not reported the topic's kind",
                   BYTES_NULL);
        } else if (all[i].facts.is_restoring) {
            report(c, &all[i], TOPIC_RESTORING,
                   "it is being restored from a backup, and refuses writes", BYTES_NULL);
        } else if (all[i].facts.is_mirror) {
            check_mirror(c, &links, names.at[i], &all[i]);
        }
    }
    return all;
}

/* ---- text ---- */

struct bytes topic_kind_text(struct arena *arena, const struct topic_kind *k)
{
    const struct describe_sqs_queue_response_topic *f = &k->facts;
    const char *use = f->is_sqs                 ? ",sqs"
                      : f->sns_topic.at != NULL ? ",sns"
                      : f->is_queue             ? ",queue"
                                                : "";
    const char *copy = f->is_restoring ? ",restoring" : f->is_mirror ? ",mirror" : "";
    struct bytes text = arena_format(arena, "%s%s%s", use, copy, f->is_tiered ? ",tiered" : "");

    if (!f->is_known || arena->exhausted) {
        return BYTES_NULL;
    }
    return text.len == 0 ? BYTES("plain") : bytes_slice(text, 1, text.len);
}

struct bytes topic_condition_text(enum topic_condition condition)
{
    static const char *const names[] = {"ok", "paused", "restoring", "unknown", "failing"};

    return bytes_of(names[condition]);
}

static struct bytes sns_effect(struct arena *arena,
                               const struct describe_sqs_queue_response_topic *f)
{
    int32_t count = f->subscriptions.len;
    struct bytes text = arena_format(arena, "the SNS topic %.*s is deleted, with %d subscription%s",
                                     BYTES_ARG(f->sns_topic), count, count == 1 ? "" : "s");

    for (int32_t i = 0; i < MIN(count, (int32_t)QUEUES_NAMED); i++) {
        text = arena_format(arena, "%.*s%s%.*s%s", BYTES_ARG(text), i == 0 ? ", for " : ", ",
                            BYTES_ARG(f->subscriptions.at[i].queue),
                            i + 1 == QUEUES_NAMED && count > QUEUES_NAMED ? " and others" : "");
    }
    return text;
}

/* Lists the senders of one kind. Returns an empty text if there are none. */
static struct bytes sender_names(struct arena *arena, const struct topic_kind *k,
                                 bool is_subscription, bool is_redrive_policy)
{
    struct bytes text = BYTES(""), previous = BYTES_NULL;
    int32_t named = 0, more = 0;
    bool has_hidden = false;

    for (int32_t i = 0; i < k->facts.senders.len; i++) {
        const struct describe_sqs_queue_response_sender *s = &k->facts.senders.at[i];

        if (s->is_subscription != is_subscription || s->is_redrive_policy != is_redrive_policy) {
            continue;
        }
        has_hidden |= s->name.len == 0;
        if (s->name.len == 0 || bytes_equal(s->name, previous)) {
            continue;
        }
        previous = s->name;
        if (named == QUEUES_NAMED) {
            more++;
        } else {
            text = arena_format(arena, "%.*s%s%.*s", BYTES_ARG(text), named++ > 0 ? ", " : "",
                                BYTES_ARG(s->name));
        }
    }
    text = more > 0 ? arena_format(arena, "%.*s and %d more", BYTES_ARG(text), more) : text;
    return has_hidden ? arena_format(arena, "%.*s%sat least one that you may not see",
                                     BYTES_ARG(text), named > 0 ? ", and " : "")
                      : text;
}

struct string_array topic_sender_effects(struct arena *arena, const struct topic_kind *k)
{
    static const struct {
        bool is_subscription, is_redrive_policy;
        const char *text;
    } kinds[] = {
        {true, false,
         "its subscriptions to these SNS topics remain, and will drop or dead-letter "
         "their messages"},
        {true, true,
         "subscriptions to these SNS topics have it in their redrive policy, and will "
         "drop what they cannot deliver"},
        {false, true,
         "these queues have it in their redrive policy, and will lack a dead-letter queue"}};
    struct string_array out = {ARENA_ARRAY(arena, struct bytes, COUNT_OF(kinds)), 0};

    for (size_t i = 0; out.at != NULL && i < COUNT_OF(kinds); i++) {
        struct bytes names =
            sender_names(arena, k, kinds[i].is_subscription, kinds[i].is_redrive_policy);

        if (names.len > 0) {
            out.at[out.len++] = arena_format(arena, "%s: %.*s", kinds[i].text, BYTES_ARG(names));
        }
    }
    return out;
}

struct string_array topic_deletion_effects(struct arena *arena, struct bytes topic,
                                           const struct topic_kind *k)
{
    const struct describe_sqs_queue_response_topic *f = &k->facts;
    struct string_array out = {ARENA_ARRAY(arena, struct bytes, EFFECTS_MAX), 0};

    if (out.at == NULL) {
        return out;
    }
    if (f->is_sqs) {
        out.at[out.len++] = arena_format(
            arena,
            "the SQS queue %.*s is deleted, with its attributes, tags, move tasks and share group",
            BYTES_ARG(topic));
    } else if (f->sns_topic.at != NULL) {
        out.at[out.len++] = sns_effect(arena, f);
    } else if (f->is_queue) {
        out.at[out.len++] = BYTES(
            "the queue's unfinished and scheduled jobs are deleted; 'weir share delete' also "
            "removes its group and dead letters");
    }
    const struct string_array senders = topic_sender_effects(arena, k);

    for (int32_t i = 0; i < senders.len; i++) {
        out.at[out.len++] = senders.at[i];
    }
    if (f->is_tiered) {
        out.at[out.len++] =
            arena_format(arena, "its records in the object store are deleted (size: %s)",
                         cli_size(arena, k->remote_bytes));
    }
    if (f->has_backup) {
        out.at[out.len++] = BYTES(
            "the backup keeps its copy of the records until that expires; see 'weir backup "
            "restore' and 'weir backup purge'");
    }
    if (f->is_restoring) {
        out.at[out.len++] =
            BYTES("a restore from a backup is still writing it; see 'weir backup restore'");
    } else if (f->is_mirror) {
        out.at[out.len++] = arena_format(arena,
                                         "the mirror is deleted, but not its source; the "
                                         "link%s%.*s copies it again if it still selects the topic",
                                         f->link.len > 0 ? " " : "", BYTES_ARG(f->link));
    }
    return out;
}
