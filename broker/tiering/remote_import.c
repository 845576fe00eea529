/* broker/tiering/remote_import.c: reads a partition's list of objects from the bucket, when its map or its log may have less.
 *
 * That takes one listing of the folder, and the newest manifest. A partition that is tiered for the first time cannot be told from
 * one whose map is lost, so it also gets here if it has deleted records before. It finds an empty folder. A restored
 * partition must find its objects.
 *
 * SAME HISTORY   The bucket's list replaces the map's. A shorter log catches up (tiered_resume.c).
 * TWO HISTORIES  The log has other records at uploaded offsets. Its records get a new history, and the old history's objects and
 *                manifest stay. The partition reports this until an operator accepts it.
 */
#include "broker/tiering/remote_import.h"

#include "base/err_explain.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/config/config_value.h"
#include "broker/image/config_view.h"
#include "broker/image/restored_topics.h"
#include "broker/partition/mirror_access.h"
#include "broker/tiering/remote_rebuild.h"

enum { FOUND_BYTES_MAX = 1 << 30, OPEN_BYTES_MAX = 1 << 20 };

/* Builds im->list for im->state.range. If memory runs out, ends the job and returns false. */
static bool rebuild(struct remote_import *im)
{

    remote_list_deinit(&im->list);
    if (remote_rebuild(im->found.at, (size_t)im->found.len, &im->state.range, &im->list) != OK) {
        remote_job_fail(&im->scan.job, "out of memory");
        return false;
    }
    return true;
}

static void adopt(struct remote_import *im, int64_t valid_end, bool resumes)
{
    struct remote_job *j = &im->scan.job;
    struct remote_range *range = &im->state.range;

    for (int32_t i = 0; i < im->found.len; i++) {
        if (im->found.at[i].history == range->history && im->found.at[i].end > range->end) {
            /* the offsets of an object beyond the range will be reused */
            valid_end = MIN(valid_end, range->end);
        }
    }
    range->closed_end = image_allows(j->image, FEATURE_LEVEL_5) ? range->closed_end : 0;
    tiered_session_adopt(j->log, &im->state, &im->list, valid_end, resumes);
    remote_job_succeed(j);
}

static void note_other_history(const struct partition *p, struct remote_state *other)
{
    log_error("the store has uploaded records that the log lacks; both histories are kept",
              "topic=%.*s partition=%d history=%08x end=%" PRId64, BYTES_ARG(p->topic),
              p->key.partition, other->range.history, other->range.end);
    other->warnings.other_history = other->range.history;
    other->warnings.other_end = other->range.end;
}

/* Ends the import with a new history. Local records are uploaded again unless the map's objects are certain to have them. */
static void keep_local_history(struct remote_import *im)
{
    const struct tiered_log *t = im->scan.job.log;
    const struct tiered_session *s = t->session;
    const struct remote_state other = im->state;
    struct remote_range *range = &im->state.range;
    int64_t local_start = plog_start(t->partition->log);

    if (!s->has_state || s->next.range.end < local_start) {
        adopt(im, local_start, false);
        return;
    }
    im->state = s->next;
    im->state.revision = other.revision;
    im->state.warnings = other.warnings;
    range->start = MAX(range->start, MIN(other.range.start, local_start));
    if (rebuild(im)) {
        bool is_intact = s->valid_end >= range->end && remote_list_missing(&im->list, range) == 0;

        adopt(im, is_intact ? range->end : local_start, false);
    }
}

/* The owner of a folder that this cluster only reads may have uploaded more since the restore. */
static void truncate_to(struct remote_import *im, int64_t end)
{
    struct remote_state *s = &im->state;

    remote_list_truncate(&im->list, end <= s->range.start ? 0 : end);
    s->range.start = s->published.start = MIN(s->range.start, end);
    s->range.end = s->published.end = end;
    s->range.closed_end = 0;
    s->range.last_id = im->list.count == 0 ? 0 : im->list.at[im->list.count - 1].id;
    s->revision = 0; /* so that a reclaim imports the rest */
}

/* Returns the limit that a setting of a manifest gives. An invalid value counts as the shortest limit. */
static int64_t limit_of(struct bytes text, int64_t by_default)
{
    int64_t limit = by_default;

    return text.at == NULL || config_number(CONFIG_LONG, text, &limit) ? limit : 0;
}

/* Pauses retention if the manifest has a longer retention or more partitions, because the topic's settings are then old too. */
static void check_settings(struct remote_import *im, const struct remote_manifest *m)
{
    const struct remote_job *j = &im->scan.job;
    const struct tiered_log *t = j->log;
    const struct image_topic *topic = image_topic_by_id(j->image, m->topic_id);
    struct own_configs configs = {m->configs, m->config_count};
    struct bytes ms = own_config(configs, BYTES("retention.ms"));
    struct bytes size = own_config(configs, BYTES("retention.bytes"));
    const struct config_view view = config_view_of(j->core->config, j->image);
    struct topic_settings defaults;

    topic_settings_resolve(&view, (struct own_configs){0}, &defaults);
    struct retention_limits stored = {limit_of(ms, defaults.retention_ms),
                                      limit_of(size, defaults.retention_bytes)};
    struct retention_limits own = {topic->settings.retention_ms, topic->settings.retention_bytes};

    if (t->session->has_state &&
        (m->partition_count > topic->partition_count || retention_keeps_more(stored, own))) {
        log_warn("the store has newer settings for the topic; retention is paused",
                 "topic=%.*s partitions=%d retention.ms=%.*s retention.bytes=%.*s",
                 BYTES_ARG(topic->name), m->partition_count,
                 BYTES_ARG(ms.at == NULL ? BYTES("default") : ms),
                 BYTES_ARG(size.at == NULL ? BYTES("default") : size));
        im->state.warnings.old_topic_crc = t->topic_crc;
    }
}

/* Ends the import of an empty folder. The store may be the wrong one, so the map's list stays. */
static void found_nothing(struct remote_job *j)
{
    struct tiered_log *t = j->log;
    struct tiered_session *s = t->session;
    const struct partition *p = t->partition;
    bool is_short = s->valid_end < s->next.range.end;
    bool resumes = is_short && plog_end(p->log) <= s->next.range.end && tiered_log_is_blank(t);

    if (!s->has_state && image_restored_end(j->image, p->key.topic_id, p->key.partition) > 0) {
        remote_job_fail(j, TIERED_WRONG_STORE);
        return;
    }
    if (is_short && !resumes) {
        note_other_history(p, &s->next);
    }
    tiered_session_adopt(t, NULL, NULL, resumes ? s->next.range.end : s->valid_end, resumes);
    remote_job_succeed(j);
}

/* ---- the steps ---- */

static remote_step listed, manifest_read, matched, find_sequences, resume;
static void all_listed(struct remote_import *im);
static void build_list(struct remote_import *im, const struct remote_range *range);

static void start(struct remote_job *j)
{
    struct remote_import *im = (struct remote_import *)j;
    struct tiered_session *s = j->log->session;

    im->found.max = FOUND_BYTES_MAX / sizeof(*im->found.at);
    im->open.max = OPEN_BYTES_MAX / sizeof(*im->open.at);
    buf_init(&im->last_batches, FOUND_BYTES_MAX);
    buf_reset(&s->markers); /* left by an import that failed */
    buf_reset(&s->sequences);
    j->key = s->folder;
    remote_job_list(j, 0, listed);
}

static void listed(struct remote_job *j)
{
    struct remote_import *im = import_at(j, IMPORT_LISTING);
    uint32_t wanted = (uint32_t)j->folder->history;

    for (uint32_t i = 0; i < j->request.list.entry_count; i++) {
        struct remote_name name = remote_job_listed(j, i);

        if (name.kind == REMOTE_NAME_ENTRY) {
            struct remote_entry *entry = ARRAY_ADD(ARRAY_HEAP, &im->found);

            if (entry == NULL) {
                remote_job_fail(j, "out of memory");
                return;
            }
            *entry = name.entry;
        } else if (name.kind == REMOTE_NAME_MANIFEST &&
                   (wanted == 0 || im->newest.name.history != wanted ||
                    name.manifest.history == wanted)) {
            im->newest.name = name.manifest;
            im->newest.bytes = j->request.list.entries[i].bytes;
        }
    }
    if (j->after.len > 0) {
        remote_job_list(j, 0, listed);
    } else {
        all_listed(im);
    }
}

static void all_listed(struct remote_import *im)
{
    struct remote_job *j = &im->scan.job;
    const struct tiered_session *s = im->scan.job.log->session;

    im->state = s->next;
    if (im->newest.name.revision > s->next.revision) {
        im->step = IMPORT_READING_MANIFEST;
        remote_job_get_manifest(j, j->log->partition->key.partition, im->newest, manifest_read);
    } else if (im->found.len == 0 && im->newest.name.revision == 0) {
        found_nothing(&im->scan.job);
    } else if (s->has_state) {
        build_list(im, NULL);
    } else {
        struct remote_range range = remote_rebuild_guess(im->found.at, (size_t)im->found.len);

        build_list(im, &range);
    }
}

static void manifest_read(struct remote_job *j)
{
    struct remote_import *im = import_at(j, IMPORT_READING_MANIFEST);
    struct remote_manifest m = {0};
    enum err e = remote_job_parse_manifest(j, &m);

    if (e == OK) {
        check_settings(im, &m);
        build_list(im, &m.range);
    } else if (e == ERR_CORRUPT) {
        remote_job_fail(j,
                        "the newest manifest is corrupt; if this lasts, delete it from the store");
    } else {
        remote_job_fail(j, err_explain(e));
    }
}

/* `range` is that of the newest manifest, or NULL if the map is at least as new. */
static void build_list(struct remote_import *im, const struct remote_range *range)
{
    struct remote_job *j = &im->scan.job;
    struct tiered_log *t = j->log;
    const struct partition *p = t->partition;
    const struct remote_state *own = &t->session->next;
    struct remote_state *s = &im->state;
    int64_t restored_end = image_restored_end(j->image, p->key.topic_id, p->key.partition);
    bool is_just_restored = !t->session->has_state &&
                            image_restored_topic(j->image, p->key.topic_id) != NULL &&
                            (plog_start(p->log) == restored_end || restored_start_due(p) != 0);

    if (range != NULL) {
        s->range = *range;
        s->revision = im->newest.name.revision;
        s->published = im->newest.name.revision == 0
                           ? (struct remote_published){0}
                           : (struct remote_published){
                                 .name = im->newest.name, .start = range->start, .end = range->end};
        s->cleaned_start = 0;
        s->sweep_from =
            MIN(t->session->has_state ? own->sweep_from : REMOTE_NO_SWEEP, REMOTE_SWEEP_MANIFESTS);
        if (s->warnings.old_topic_crc != t->topic_crc) {
            s->range.start = MAX(range->start, MIN(own->range.start, range->end));
        }
    }
    if (!tiered_log_is_owned(t) && t->session->has_state &&
        t->session->valid_end >= own->range.end && own->range.end >= plog_start(p->log)) {
        s->revision = 0; /* as in truncate_to() */
        s->warnings = own->warnings;
        keep_local_history(im);
        return;
    }

    if (is_just_restored && s->range.end <= restored_end) {
        remote_rebuild_extend(im->found.at, (size_t)im->found.len, restored_end, &s->range);
        /* A read-only folder gets no manifest, and must not report an upload lag for these objects. */
        s->published.end = tiered_log_is_owned(t) ? s->published.end : s->range.end;
    } else if (tiered_log_is_owned(t)) {
        remote_rebuild_extend(im->found.at, (size_t)im->found.len, INT64_MAX, &s->range);
    }
    if (!rebuild(im)) {
        return;
    }
    if (!tiered_log_is_owned(t) && is_just_restored && s->range.end > restored_end) {
        truncate_to(im, restored_end);
    }
    if (plog_end(p->log) <= s->range.end) {
        tiered_gate_set(t, GATE_BEHIND);
    }
    if (restored_start_due(p) != 0) { /* the log has no records to compare */
        im->common_end = plog_end(p->log);
        t->session->starts_only = s->range.end != restored_end;
        cut_transactions_find(im, find_sequences);
    } else {
        log_match_start(im, matched);
    }
}

static void matched(struct remote_job *j)
{
    struct remote_import *im = import_at(j, IMPORT_MATCHING_LOG);
    const struct tiered_log *t = j->log;
    const struct plog *log = t->partition->log;
    int64_t end = im->state.range.end;
    bool may_resume = tiered_log_may_resume(t);

    if (im->match == LOG_DIFFERS ||
        (im->common_end < end && (!may_resume || plog_end(log) != im->common_end))) {
        note_other_history(t->partition, &im->state);
        keep_local_history(im);
    } else if (end < t->session->next.range.end) {
        keep_local_history(im);
    } else if (may_resume &&
               (plog_end(log) < end || (plog_end(log) == end &&
                                        (plog_start(log) == end || im->match == LOG_WAS_FILLED)))) {
        cut_transactions_find(im, find_sequences);
    } else {
        adopt(im, INT64_MAX, im->match == LOG_WAS_FILLED);
    }
}

static void find_sequences(struct remote_job *j)
{
    uploaded_sequences_find(import_at(j, IMPORT_FINDING_MARKERS), resume);
}

static void resume(struct remote_job *j)
{
    struct remote_import *im = import_at(j, IMPORT_FINDING_PRODUCERS);
    struct tiered_log *t = j->log;

    if (plog_end(t->partition->log) == im->common_end) {
        adopt(im, INT64_MAX, true);
    } else {
        remote_job_fail(j, "the log has grown while it was compared");
    }
}

static void deinit(struct remote_job *j)
{
    struct remote_import *im = (struct remote_import *)j;

    remote_scan_deinit(&im->scan);
    remote_list_deinit(&im->list);
    mem_free(im->found.at);
    mem_free(im->open.at);
    buf_deinit(&im->last_batches);
}

const struct remote_job_kind remote_import_job = {"list the object store",
                                                  sizeof(struct remote_import), start, deinit};
