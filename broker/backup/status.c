/* broker/backup/status.c: describes the backup.
 *
 * Its age comes from the metadata, so it keeps rising on every node if there is no writer.
 */
#include "broker/backup/writer.h"

#include "broker/backup/expiry.h"
#include "broker/core/node.h"
#include "broker/image/remote_folders.h"
#include "broker/tiering/shared_objects.h"
#include "broker/tiering/store_access.h"
#include "schema/alter_backup.h"
#include "schema/apis.h"

enum { LATE_INTERVALS = 10, LATE_MS_MIN = 10000 };

static bool may_be_copy(const struct core *c, const struct backup_record *r)
{
    return r->state != BACKUP_OFF && !r->is_copy &&
           (!object_store_exists(c->node) || !store_has_heartbeats(c) ||
            store_may_be_of_original(c));
}

bool backup_request_endangers_original(const struct request *rq)
{
    if (rq->api_key != API_ALTER_BACKUP || !rq->core->node->is_broker || rq->image == NULL) {
        return false;
    }
    const struct alter_backup_request *in = rq->in;
    const struct backup_record r = image_backup(rq->image);
    const bool shortens =
        bytes_equal(in->action, BYTES("enable")) && in->keep_ms != 0 && in->keep_ms < r.keep_ms;

    return may_be_copy(rq->core, &r) && (shortens || bytes_equal(in->action, BYTES("erase")) ||
                                         bytes_equal(in->action, BYTES("purge")));
}

void backup_describe(const struct core *c, struct describe_backup_response *out)
{
    static const char *const states[BACKUP_STATE_COUNT] = {"off", "enabled", "disabled", "erasing"};
    struct backup_record r = image_backup(c->image);
    int64_t late_ms =
        MAX(LATE_INTERVALS * (int64_t)(backup_interval_us(c) / US_PER_MS), LATE_MS_MIN);
    int64_t age_ms = r.state == BACKUP_OFF
                         ? 0
                         : c->wall_ms - (r.checkpoint_ms != 0 ? r.checkpoint_ms : r.enabled_ms);
    const char *refusal =
        r.state == BACKUP_OFF || (!r.is_copy && backup_writer_id(c->image) != c->node->broker_id)
            ? NULL
            : backup_refusal(c);

    const bool is_paused = object_store_exists(c->node) && store_access(c) == STORE_MOVED_COPY;

    out->state = bytes_of(states[r.state]);
    out->keep_ms = r.keep_ms;
    out->checkpoint_ms = r.checkpoint_ms;
    out->age_ms = MAX(age_ms, -age_ms); /* a checkpoint from the future must not look fresh */
    out->is_late = r.state == BACKUP_ENABLED && (out->age_ms > late_ms || r.is_copy || is_paused);
    out->lacks_secrets = r.lacks_secrets;
    out->damaged_count = r.damaged_count;
    out->failure = refusal != NULL ? bytes_of(refusal) : r.failure;
    out->verified = r.verified;
    out->is_stuck = bytes_starts_with(out->failure, BYTES(BACKUP_JOB_FAILURE));
    out->has_key = backup_secret_key(c).len > 0;
    out->purged = r.purged;
    out->may_be_copy = may_be_copy(c, &r);
}

static void add_text(struct string_array *list, struct bytes text, struct arena *arena)
{
    if (list->at == NULL) {
        list->at = ARENA_ARRAY(arena, struct bytes, BACKUP_NAMES_MAX);
    }
    if (list->at != NULL && list->len < BACKUP_NAMES_MAX &&
        (list->len == 0 || !bytes_equal(list->at[list->len - 1], text))) {
        list->at[list->len++] = arena_copy(arena, text);
    }
}

static struct bytes loss_text(const struct backup_chain *chain, const struct backup_page_piece *p,
                              struct arena *arena)
{
    return chain->key.kind != CHAIN_RECORDS
               ? BYTES("the definitions or offsets of a checkpoint")
               : arena_format(arena, "%s-%d: offsets %" PRId64 " to %" PRId64, chain->topic,
                              chain->key.partition, p->base, p->end - 1);
}

static void describe_remains(const struct backup_session *s, struct bytes name, struct arena *arena,
                             struct string_array *out)
{
    const struct image *image = s->reader.store.task.core->image;
    const struct backup_catalog *c = &s->reader.catalog;

    if (s->update.purged == 0) {
        add_text(
            out,
            BYTES("another broker writes the backup now, so the result is unknown; purge again"),
            arena);
        return;
    }
    if (s->orphan_count > 0) {
        add_text(
            out,
            arena_format(
                arena,
                "%d objects are in no index, so their records are unknown; purge without a topic",
                s->orphan_count),
            arena);
    }
    if (name.len == 0 && remote_folders_summarize(image).is_copy) {
        add_text(out,
                 BYTES("the snapshots under clusters/ are read-only; purge again after 'weir "
                       "remote reclaim --all'"),
                 arena);
    }
    for (int32_t i = 0; i < c->chains.len && out->len < BACKUP_NAMES_MAX; i++) {
        const struct backup_chain *chain = c->chains.at[i];
        const struct image_topic *topic =
            chain->key.kind == CHAIN_RECORDS ? image_topic_by_id(image, chain->key.topic_id) : NULL;

        if (topic != NULL && (name.len == 0 || bytes_equal(name, topic->name)) &&
            (topic->settings.cleanup & CLEANUP_COMPACT) != 0 && chain->pieces.len > 0 &&
            chain->pieces.at[chain->pieces.len - 1].end > chain->purged_end) {
            add_text(out,
                     arena_format(arena,
                                  "%s-%d is not compacted from offset %" PRId64
                                  " on, so the values that those records replace or delete remain; "
                                  "set max.compaction.lag.ms, and purge again after that time",
                                  chain->topic, chain->key.partition, chain->purged_end),
                     arena);
        }
    }
}

/* This needs no session, because tiered storage also deletes after the whole backup is erased. */
static void describe_folders(const struct image *image, struct bytes name, struct arena *arena,
                             struct describe_backup_response *out)
{
    out->metadata_version = image_version(image);
    for (int32_t i = 0; i < image_record_count(image, RECORDS_REMOTE_FOLDER); i++) {
        const struct remote_folder_record *folder =
            image_record_at(image, RECORDS_REMOTE_FOLDER, i);
        const struct image_topic *topic = image_topic_by_id(image, folder->topic_id);

        if (name.len > 0 && !bytes_equal(name, folder->topic_name)) {
            continue;
        }
        out->has_topic = true;
        if (!folder->deleted) {
            out->tiered_partitions += topic == NULL ? 0 : topic->partition_count;
        } else if (tiering_may_empty(image, folder)) {
            out->released_folders++;
        } else {
            add_text(&out->remains,
                     arena_format(arena,
                                  "the backup still needs a former tiered folder of %.*s, which "
                                  "may hold deleted records; purge again",
                                  BYTES_ARG(folder->topic_name)),
                     arena);
        }
    }
}

void backup_describe_details(const struct core *core, struct bytes topic, struct arena *arena,
                             struct describe_backup_response *out)
{
    const struct backup_session *s = core->backup == NULL ? NULL : core->backup->session;

    describe_folders(core->image, topic, arena, out);
    if (s == NULL || !s->is_loaded || s->term != image_backup(core->image).term) {
        return;
    }
    const struct backup_catalog *c = &s->reader.catalog;

    out->has_details = true;
    out->index_percent = backup_index_percent(s);
    describe_remains(s, topic, arena, &out->remains);
    if (c->checkpoints.len > 0 && c->checkpoints.at[0].lacks_index) {
        add_text(&out->losses, BYTES("a part of the older checkpoints' index"), arena);
    }
    out->has_verified = s->update.verified > 0 && s->update.verified == s->verification.number;
    out->sparse_pack_count = s->sparse_packs.len;
    out->checkpoint_count = c->checkpoints.len;
    out->oldest_ms = c->checkpoints.len == 0 ? 0 : c->checkpoints.at[0].taken_ms;
    out->verified_bytes = s->verification.bytes;
    for (int32_t i = 0; i < s->verification.bad_count; i++) {
        add_text(&out->bad_objects, bytes_of(s->verification.bad_keys[i]), arena);
    }
    for (int32_t i = 0; i < c->chains.len; i++) {
        const struct backup_chain *chain = c->chains.at[i];
        bool matches = chain->key.kind == CHAIN_RECORDS &&
                       (topic.len == 0 || bytes_equal(topic, bytes_of(chain->topic)));
        bool is_deleted = matches && image_topic_by_id(core->image, chain->key.topic_id) == NULL;

        for (int32_t k = 0; k < chain->pieces.len; k++) {
            const struct backup_page_piece *p = &chain->pieces.at[k];

            out->has_topic |= matches;
            out->bytes += p->bytes;
            out->shared_bytes += matches && p->shared_key.len > 0 ? p->bytes : 0;
            if (matches && (is_deleted || p->until != PIECE_LIVE)) {
                out->deleted_bytes += p->bytes;
                add_text(&out->deleted_topics, bytes_of(chain->topic), arena);
            }
            if (p->is_damaged && out->losses.len < BACKUP_NAMES_MAX &&
                backup_piece_is_needed(c, p)) {
                add_text(&out->losses, loss_text(chain, p, arena), arena);
            }
        }
    }
}
