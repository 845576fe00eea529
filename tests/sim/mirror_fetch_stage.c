/* tests/sim/mirror_fetch_stage.c: the scripted source broker, and the records that make its topic a mirror.
 *
 * The broker answers a fetch at once, with a random number of batches, and cuts the last one short as Kafka does at a size limit.
 */
#include "tests/sim/mirror_fetch_stage.h"

#include "broker/metadata/metadata.h"
#include "broker/partition/remote_log.h"
#include "protocol/batch_copy.h"
#include "schema/describe_configs.h"
#include "schema/list_offsets.h"
#include "tests/sim/scenario_core.h"
#include "tests/sim/tiered_model.h"

enum { POLL_US = 50 * 1000, POLLS_MAX = 4000, WRITE_US = 60 * 1000 * 1000, EARLIEST = -2 };

uint64_t fetch_stage_draw(const struct fetch_stage *s, uint64_t low, uint64_t high)
{
    return sim_random_range(s->cluster.random, low, high);
}

static int64_t end_of(const struct source_partition *p)
{
    return MAX(mirror_source_end(&p->log, p->available), p->start);
}

/* ---- the source ---- */

static void answer_metadata(struct fetch_stage *s, struct server *server,
                            struct metadata_response *out)
{
    struct arena *arena = &server->arena;

    metadata_response_init(out);
    out->cluster_id = bytes_of(s->server.cluster_id);
    out->brokers = metadata_response_brokers_new(arena, 1);
    out->brokers.at[0] = (struct metadata_response_broker){
        .node_id = SERVER_ID, .host = bytes_of(s->server.host), .port = SERVER_PORT};
    out->topics = metadata_response_topics_new(arena, 1);
    struct metadata_response_topic *topic = &out->topics.at[0];

    topic->name = bytes_of(s->topic);
    topic->topic_id = s->source_id;
    if (uuid_is_zero(s->source_id)) {
        topic->error_code = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        return;
    }
    topic->partitions = metadata_response_partitions_new(arena, FETCH_STAGE_PARTITIONS);
    for (int32_t i = 0; i < FETCH_STAGE_PARTITIONS; i++) {
        topic->partitions.at[i].partition_index = i;
        topic->partitions.at[i].leader_id = server == s->stale ? -1 : SERVER_ID;
    }
}

static void answer_offsets(struct fetch_stage *s, const struct list_offsets_request *in,
                           struct list_offsets_response *out)
{
    list_offsets_response_init(out);
    out->topics = list_offsets_response_topics_new(&s->server.arena, in->topics.len);
    for (int32_t i = 0; i < in->topics.len; i++) {
        const struct list_offsets_request_partitions asked = in->topics.at[i].partitions;

        out->topics.at[i].name = in->topics.at[i].name;
        out->topics.at[i].partitions =
            list_offsets_response_partitions_new(&s->server.arena, asked.len);
        for (int32_t k = 0; k < asked.len; k++) {
            const struct source_partition *p = &s->partitions[asked.at[k].partition_index];

            out->topics.at[i].partitions.at[k].partition_index = asked.at[k].partition_index;
            out->topics.at[i].partitions.at[k].offset =
                asked.at[k].timestamp == EARLIEST ? p->start : end_of(p);
        }
    }
}

static void answer_configs(struct fetch_stage *s, struct describe_configs_response *out)
{
    describe_configs_response_init(out);
    out->results = describe_configs_response_results_new(&s->server.arena, 1);
    out->results.at[0].configs = describe_configs_response_configs_new(&s->server.arena, 1);
    out->results.at[0].configs.at[0].name = BYTES("cleanup.policy");
    out->results.at[0].configs.at[0].value = BYTES("delete");
}

/* Returns true if the fetch's last epoch ends before the fetch offset, as Kafka checks it. */
static bool diverges(const struct source_partition *p, const struct fetch_request_partition *q)
{
    for (int i = 0; q->last_fetched_epoch >= 0 && i < p->available; i++) {
        if (p->log.batches[i].header.leader_epoch > q->last_fetched_epoch) {
            return p->log.batches[i].header.base_offset < q->fetch_offset;
        }
    }
    return p->epoch_max > 0 && q->last_fetched_epoch > p->epoch_max;
}

static struct bytes records_at(struct fetch_stage *s, const struct source_partition *p,
                               int64_t offset, int32_t bytes_max)
{
    int first = mirror_source_find(&p->log, offset), end = first + (int)fetch_stage_draw(s, 1, 20);

    end = MIN(end, p->available);
    for (int i = first + 1; i < end; i++) { /* a scenario may have replaced batches */
        const struct bytes before = p->log.batches[i - 1].bytes;

        end = p->log.batches[i].bytes.at == before.at + before.len ? end : i;
    }
    struct bytes all = mirror_source_bytes(&p->log, first, end);

    if (all.len == 0) {
        return all;
    }
    size_t cut = all.len - (size_t)fetch_stage_draw(s, 0, BATCH_HEADER_BYTES);

    return bytes_slice(all, 0, MAX(MIN(cut, (size_t)bytes_max), p->log.batches[first].bytes.len));
}

static void answer_partition(struct fetch_stage *s, const struct fetch_request_partition *q,
                             int32_t bytes_max, struct fetch_response_partition *out)
{
    const struct source_partition *p = &s->partitions[q->partition];

    out->partition_index = q->partition;
    out->records = BYTES("");
    out->error_code =
        !uuid_equal(s->source_id, s->mirror.source_topic_id) ? KAFKA_UNKNOWN_TOPIC_ID : p->error;
    if (out->error_code == KAFKA_NONE &&
        (q->fetch_offset < p->start || q->fetch_offset > end_of(p) ||
         (p->lacks_epochs && q->last_fetched_epoch >= 0))) {
        out->error_code = KAFKA_OFFSET_OUT_OF_RANGE;
    }
    out->high_watermark = out->log_start_offset = -1;
    if (out->error_code != KAFKA_NONE) {
        return;
    }
    out->high_watermark = end_of(p);
    out->log_start_offset = p->start;
    out->last_stable_offset = p->stable_end > 0 ? p->stable_end : p->start;
    if (diverges(p, q)) {
        out->diverging_epoch =
            (struct fetch_response_epoch_end_offset){.epoch = p->epoch_max, .end_offset = p->start};
        return;
    }
    out->records = p->instead.len > 0 && (p->instead_end == 0 || q->fetch_offset < p->instead_end)
                       ? p->instead
                       : records_at(s, p, q->fetch_offset, bytes_max);
    while (batch_copy_is_legacy(out->records) &&
           (int64_t)wire_load_u64(out->records.at) < q->fetch_offset) {
        out->records = bytes_slice(
            out->records, BATCH_OVERHEAD_BYTES + wire_load_u32(out->records.at + sizeof(int64_t)),
            SIZE_MAX);
    }
    s->sent_bytes += out->records.len;
}

static void answer_fetch(struct fetch_stage *s, struct source_session *session,
                         const struct fetch_request *in, struct fetch_response *out)
{
    fetch_response_init(out);
    if (in->session_epoch <= 0) {
        *session = (struct source_session){0};
    } else if (in->session_epoch != session->epoch || fetch_stage_draw(s, 0, 200) == 0) {
        out->error_code = KAFKA_FETCH_SESSION_ID_NOT_FOUND;
        return;
    }
    session->epoch++;
    out->session_id = s->has_sessions && in->session_epoch >= 0 ? 1 : 0;
    for (int32_t i = 0; i < in->topics.len; i++) {
        for (int32_t k = 0; k < in->topics.at[i].partitions.len; k++) {
            const struct fetch_request_partition *q = &in->topics.at[i].partitions.at[k];

            session->has[q->partition] = true;
            session->asked[q->partition] = *q;
        }
    }
    out->responses = fetch_response_topics_new(&s->server.arena, 1);
    struct fetch_response_topic *topic = &out->responses.at[0];

    topic->topic = bytes_of(s->topic);
    topic->topic_id = s->mirror.source_topic_id;
    topic->partitions = fetch_response_partitions_new(&s->server.arena, FETCH_STAGE_PARTITIONS);
    topic->partitions.len = 0;
    for (int32_t i = 0; i < FETCH_STAGE_PARTITIONS; i++) {
        struct fetch_response_partition *r = &topic->partitions.at[topic->partitions.len];

        if (!session->has[i]) {
            continue;
        }
        answer_partition(s, &session->asked[i], in->max_bytes, r);
        topic->partitions.len += in->session_epoch <= 0 || r->error_code != KAFKA_NONE ||
                                 r->records.len > 0 || r->diverging_epoch.end_offset >= 0 ||
                                 r->high_watermark != session->told_end[i] ||
                                 r->log_start_offset != session->told_start[i];
        session->told_end[i] = r->high_watermark;
        session->told_start[i] = r->log_start_offset;
    }
}

/* A fetch of mirror_query.c reads the log, and leaves the session alone. Some are throttled, fail, or get no records. */
static void answer_query(struct fetch_stage *s, const struct fetch_request *in,
                         struct fetch_response *out)
{
    struct source_partition *p = &s->partitions[in->topics.at[0].partitions.at[0].partition];
    const struct bytes instead = p->instead;
    /* With --accept-loss, three faults in a row would rightly skip the comparison that a scenario expects. */
    const uint64_t fault = fetch_stage_draw(s, s->mirror.accepts_loss ? 3 : 0, 30);

    p->instead = BYTES("");
    answer_fetch(s, &(struct source_session){0}, in, out);
    p->instead = instead;
    if (fault < 2) {
        out->responses.len = 0;
        out->throttle_time_ms = (int32_t)fault;
    } else if (fault == 2) {
        out->responses.at[0].partitions.at[0].records = BYTES("");
    }
}

static bool serve(struct server *server, struct server_peer *peer, const struct frame_request *rq)
{
    struct fetch_stage *s = server->context;
    struct wire_reader body = wire_reader_of(rq->body);
    union {
        struct list_offsets_request offsets;
        struct fetch_request fetch;
    } in;
    union {
        struct metadata_response metadata;
        struct describe_configs_response configs;
        struct list_offsets_response offsets;
        struct fetch_response fetch;
    } out;

    if (peer->sent > 0) {
        peer->out.len -= peer->sent;
        memmove(peer->out.at, peer->out.at + peer->sent, peer->out.len);
        peer->sent = 0;
    }
    peer->out.max =
        4 *
        (size_t)
            SERVER_BYTES_MAX; /* a request may follow a large response that is still being discarded */
    if (rq->key == API_API_VERSIONS) {
        server_greet(server, peer, rq);
        return true;
    }
    if (rq->key == API_METADATA) {
        answer_metadata(s, server, &out.metadata);
    } else if (rq->key == API_DESCRIBE_CONFIGS) {
        answer_configs(s, &out.configs);
    } else if (rq->key != API_FETCH && rq->key != API_LIST_OFFSETS) {
        return false;
    } else if (message_read(&body, &server->arena, rq->api->request, rq->version, &in) != OK) {
        scenario_fail(__FILE__, __LINE__, "a malformed request");
    } else if (rq->key == API_FETCH && in.fetch.session_epoch < 0 && in.fetch.max_wait_ms > 0) {
        answer_query(s, &in.fetch, &out.fetch);
    } else if (rq->key == API_FETCH) {
        answer_fetch(s, &s->sessions[peer - server->peers], &in.fetch, &out.fetch);
    } else {
        answer_offsets(s, &in.offsets, &out.offsets);
    }
    server_respond(server, peer, rq, &out);
    return true;
}

/* ---- the cluster ---- */

struct writing {
    struct metadata_change change;
    struct fetch_stage *stage;
    bool is_done;
};

static void decide(struct metadata *m, struct metadata_change *change)
{
    struct fetch_stage *s = CONTAINER_OF(change, struct writing, change)->stage;

    s->mirror.revision = image_version(metadata_draft(m)) + 1;
    s->mirror.epoch = s->mirror.epoch == 0 ? s->mirror.revision : s->mirror.epoch;
    metadata_put_record(m, &link_record_message, &s->link);
    metadata_put_record(m, &mirror_record_message, &s->mirror);
}

static void written(struct metadata_change *change)
{
    CONTAINER_OF(change, struct writing, change)->is_done = true;
}

static bool is_true(void *flag)
{
    return *(const bool *)flag;
}

void fetch_stage_write(struct fetch_stage *s)
{
    struct writing w = {.change.err = ERR_AGAIN};

    for (int i = 0; w.change.err != OK; i++) {
        struct core *c = node_core(s->cluster.brokers[i % FETCH_STAGE_BROKERS].node, 0);

        SCENARIO_CHECK(i < POLLS_MAX, "the records are not written: %s", err_name(w.change.err));
        w = (struct writing){.change = {.decide = decide, .done = written}, .stage = s};
        scenario_core_enter(c);
        metadata_submit(c, &w.change);
        scenario_core_leave(c);
        SCENARIO_CHECK(w.is_done ||
                           sim_run_until(s->cluster.run->sim, is_true, &w.is_done, WRITE_US),
                       "a metadata change hangs");
        sim_run_for(s->cluster.run->sim, POLL_US);
    }
}

void fetch_stage_begin(struct fetch_stage *s, struct scenario_run *run)
{
    static const int16_t versions[] = {0, 12};
    static const char *const tiered[] = {TIERED_SETTINGS, "weir.remote.object.bytes",
                                         "4096",          "log.retention.check.interval.ms",
                                         "300",           NULL};

    s->cluster = (struct cluster_stage){.run = run, .count = FETCH_STAGE_BROKERS};
    if (s->is_tiered) {
        s->cluster.settings = tiered;
        s->cluster.bucket = bucket_new(run->sim);
    }
    s->client = script_client_begin(&s->cluster);
    s->topic = s->topic != NULL ? s->topic : "copy";
    if (s->replicas == 0) {
        s->replicas = fetch_stage_draw(s, 0, 2) == 0 ? 1 : FETCH_STAGE_BROKERS;
    }
    script_create(s->client,
                  &(struct script_topic){s->topic,
                                         FETCH_STAGE_PARTITIONS,
                                         {0, 1, 2},
                                         s->replicas,
                                         {"max.message.bytes", "1000", "remote.storage.enable",
                                          s->is_tiered ? "true" : "false", NULL}});
    for (int32_t i = 0; i < FETCH_STAGE_PARTITIONS; i++) {
        s->partitions[i].log = mirror_source_make(run, FETCH_STAGE_BATCHES);
        s->partitions[i].start = mirror_source_end(&s->partitions[i].log, 0);
    }
    s->source_id = (struct uuid){{1}};
    s->has_sessions = fetch_stage_draw(s, 0, 3) > 0;
    s->server = (struct server){.host = "10.0.7.1",
                                .cluster_id = "source",
                                .version_max = versions[fetch_stage_draw(s, 0, 1)],
                                .scripts_greeting = true,
                                .serve = serve,
                                .context = s};
    server_start(&s->server, run->sim);
    link_record_init(&s->link);
    s->link.name = BYTES("link");
    s->link.link_id = (struct uuid){{2}};
    s->link.bootstrap_servers = BYTES("10.0.7.1:9092");
    s->link.source_cluster_id = BYTES("source");
    s->link.owner = BYTES("client 10.0.5.1 User:ANONYMOUS");
    mirror_record_init(&s->mirror);
    s->mirror.topic_id = script_topic_id(s->client, s->topic);
    s->mirror.link_id = s->link.link_id;
    s->mirror.source_topic_id = s->source_id;
}

bool fetch_stage_status(struct fetch_stage *s, int32_t partition, struct mirror_status *out)
{
    int leader = script_serving(s->client, s->topic, partition);
    const struct partition *p =
        leader < 0 ? NULL : script_replica(s->client, leader, s->topic, partition);

    *out = (struct mirror_status){.error = "no leader"};
    return p != NULL && mirror_status_get(p, out);
}

static bool is_copied(struct fetch_stage *s, int32_t partition)
{
    const struct source_partition *source = &s->partitions[partition];

    for (int i = 0; i < s->replicas; i++) {
        const struct partition *p = script_replica(s->client, i, s->topic, partition);

        if (p == NULL || partition_high_watermark(p) != end_of(source) ||
            plog_start(p->log) != source->start ||
            (p->replica.role.serving && partition_log_start(p) != source->start)) {
            return false;
        }
    }
    return true;
}

void fetch_stage_await_copy(struct fetch_stage *s, int32_t partition)
{
    struct mirror_status status;

    for (int i = 0; !fetch_stage_status(s, partition, &status) || status.lag_records != 0 ||
                    !is_copied(s, partition);
         i++) {
        SCENARIO_CHECK(i < POLLS_MAX, "partition %d stays at offset %" PRId64 " of %" PRId64 ": %s",
                       partition, status.end, end_of(&s->partitions[partition]), status.error);
        sim_run_for(s->cluster.run->sim, POLL_US);
    }
    SCENARIO_CHECK(status.is_copying && status.lag_ms == 0 && status.error[0] == '\0',
                   "a wrong status: %s", status.error);
    for (int i = 0; i < s->replicas; i++) {
        mirror_source_check(&s->partitions[partition].log, s->cluster.run,
                            script_replica(s->client, i, s->topic, partition),
                            end_of(&s->partitions[partition]));
    }
}

/* The link's own round may notice a fault before the partition does. The reason is then only in the mirror's record. */
static bool is_stopped(struct fetch_stage *s, int32_t partition, struct mirror_status *out)
{
    if (!fetch_stage_status(s, partition, out)) {
        return false;
    }
    const struct partition *p = script_replica(
        s->client, script_serving(s->client, s->topic, partition), s->topic, partition);
    const struct mirror_record *record =
        p == NULL ? NULL : image_mirror(p->core->image, p->key.topic_id);

    if (out->stop == MIRROR_STOP_NONE && record != NULL && record->state == MIRROR_STOPPED) {
        out->stop = (enum mirror_stop)record->stop_reason;
    }
    return out->stop != MIRROR_STOP_NONE;
}

struct mirror_status fetch_stage_await_stop(struct fetch_stage *s, int32_t partition)
{
    struct mirror_status status;

    for (int i = 0; !is_stopped(s, partition, &status); i++) {
        SCENARIO_CHECK(i < POLLS_MAX, "partition %d does not stop: %s", partition, status.error);
        sim_run_for(s->cluster.run->sim, POLL_US);
    }
    SCENARIO_CHECK(status.lag_records == -1 && status.error[0] != '\0',
                   "a stop without a reason, or with a lag");
    return status;
}

void fetch_stage_end(struct fetch_stage *s)
{
    server_free(&s->server);
    script_client_end(s->client);
}

/* ---- steps that the scenarios share ---- */

void fetch_stage_write_up_to(struct fetch_stage *s, int count)
{
    for (int32_t i = 0; i < FETCH_STAGE_PARTITIONS; i++) {
        s->partitions[i].available = count;
    }
}

void fetch_stage_await_all(struct fetch_stage *s)
{
    for (int32_t i = 0; i < FETCH_STAGE_PARTITIONS; i++) {
        fetch_stage_await_copy(s, i);
    }
}

void fetch_stage_break_connections(struct fetch_stage *s)
{
    for (int i = 0; i < FETCH_STAGE_BROKERS; i++) {
        sim_net_reset(s->cluster.brokers[i].machine, s->server.machine);
    }
}

struct script_ack fetch_stage_produce(struct fetch_stage *s)
{
    struct script_ack ack = {.error = KAFKA_NETWORK_EXCEPTION};

    for (int i = 0; i < FETCH_STAGE_BROKERS && ack.error == KAFKA_NETWORK_EXCEPTION; i++) {
        ack = script_produce(s->client, script_leader(s->client, s->topic, 0),
                             &(struct script_batch){s->topic, 0, -1, 10, 1});
    }
    return ack;
}

void fetch_stage_fail_over(struct fetch_stage *s)
{
    const int64_t end = mirror_source_end(&s->partitions[0].log, s->partitions[0].available);
    struct mirror_status status;

    SCENARIO_CHECK(fetch_stage_produce(s).error == KAFKA_POLICY_VIOLATION,
                   "a mirror takes a producer's batch");
    s->mirror.state = MIRROR_FAILED_OVER;
    fetch_stage_write(s);
    sim_run_for(s->cluster.run->sim, US_PER_S);
    fetch_stage_write_up_to(s, FETCH_STAGE_BATCHES);
    sim_run_for(s->cluster.run->sim, US_PER_S);
    SCENARIO_CHECK(fetch_stage_status(s, 0, &status) && status.is_promoted &&
                       status.ended_at == end,
                   "not promoted at offset %" PRId64, end);
    struct script_ack ack = fetch_stage_produce(s);

    SCENARIO_CHECK(ack.error == KAFKA_NONE && ack.offset >= end &&
                       ack.offset < end + MIRROR_SOURCE_PRODUCERS,
                   "the first local record has offset %" PRId64, ack.offset);
}
