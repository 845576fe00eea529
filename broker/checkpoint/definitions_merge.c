/* broker/checkpoint/definitions_merge.c: the comparison, which is the same for all types of record.
 *
 * This cluster's definitions are written as a section too, so both sides are read alike.
 */
#include "broker/checkpoint/definitions_merge.h"

#include "base/err_explain.h"
#include "broker/image/backup_restore.h"
#include "broker/image/schema_deleted.h"
#include "broker/image/schema_ids.h"
#include "broker/image/sqs_catalog.h"
#include "broker/metadata/id_skip.h"
#include "broker/metadata/schema_records.h"
#include "broker/security/acl_change.h"
#include "broker/security/acl_lockout.h"
#include "broker/security/authorizer.h"
#include "protocol/acl_origin.h"

#include <stdlib.h>

enum { CHANGE_BYTES = 2 << 20, RECORD_OVERHEAD_BYTES = 16, NOTES_MAX = 100, NOTE_PART_BYTES = 400 };

struct side {
    ARRAY_OF(struct merge_entry) entries; /* in the order of a snapshot */
    const struct merge_entry **by_key;
    ARRAY_OF(struct uuid) uncovered; /* the keys of the other definitions of this kind; ascending */
    /* By key. For a link, only those that name the other cluster. */
    ARRAY_OF(struct copied_definition_record) marks;
};

struct merging {
    struct definitions_merge *m;
    struct side source, local;
    size_t written_bytes;
    int32_t note_room;
    bool leaves_schema_range;
};

static int id_order(const void *a, const void *b)
{
    return uuid_compare(*(const struct uuid *)a, *(const struct uuid *)b);
}

static int entry_order(const void *a, const void *b)
{
    return uuid_compare((*(const struct merge_entry *const *)a)->key,
                        (*(const struct merge_entry *const *)b)->key);
}

static int mark_order(const void *key, const void *mark)
{
    return id_order(key, &((const struct copied_definition_record *)mark)->key);
}

static const struct merge_entry *entry_of(const struct side *s, struct uuid key)
{
    const struct merge_entry probe = {.key = key}, *wanted = &probe;
    const struct merge_entry *const *found =
        bsearch(&wanted, s->by_key, (size_t)s->entries.len, sizeof(void *), entry_order);

    return found == NULL ? NULL : *found;
}

static bool has_mark(const struct side *s, const struct merge_entry *e)
{
    const struct copied_definition_record *mark =
        s->marks.len == 0
            ? NULL
            : bsearch(&e->key, s->marks.at, (size_t)s->marks.len, sizeof(*mark), mark_order);

    return mark != NULL && uuid_equal(mark->value, e->value);
}

/* ---- reading both sides ---- */

static struct uuid hash_of(struct arena *arena, struct definition d)
{
    return checkpoint_hash(SECTION_TOPICS, d.type->key,
                           message_bytes(arena, d.type, d.type->last, d.record));
}

static bool select_entry(struct definitions_merge *m, struct side *s, struct merge_entry *e)
{
    const bool is_covered = definition_select(m, e);

    if (e->removal.record == NULL || m->arena->exhausted) {
        return false;
    }
    e->key = hash_of(m->arena, e->removal);
    if (is_covered) {
        e->value = hash_of(m->arena, e->definition);
    } else {
        (void)ARRAY_APPEND(m->arena, s->uncovered.at, s->uncovered.len, s->uncovered.capacity,
                           e->key);
    }
    return is_covered;
}

static enum err read_side(struct definitions_merge *m, struct bytes rest, bool is_local,
                          struct side *s)
{
    const struct uuid other =
        acl_origin_of(is_local ? m->in->cluster_id : image_cluster_id(m->image));
    int32_t kept = 0;

    while (rest.len > 0) {
        struct merge_entry e = {.is_local = is_local};

        TRY(definition_next(&rest, m->arena, &e.definition));
        if (e.definition.type == &copied_definition_record_message) {
            const struct copied_definition_record *mark = e.definition.record;

            if (mark->kind == m->in->kind && (m->link == NULL || uuid_equal(mark->origin, other))) {
                (void)ARRAY_APPEND(m->arena, s->marks.at, s->marks.len, s->marks.capacity, *mark);
            }
        } else if (e.definition.type == &config_record_message || select_entry(m, s, &e)) {
            (void)ARRAY_APPEND(m->arena, s->entries.at, s->entries.len, s->entries.capacity, e);
        }
    }
    if (m->subscriptions.len > 0) {
        qsort(m->subscriptions.at, (size_t)m->subscriptions.len, sizeof(*m->subscriptions.at),
              id_order);
    }
    s->by_key = ARENA_ARRAY(m->arena, const struct merge_entry *, s->entries.len);
    for (int32_t i = 0; i < s->entries.len && !m->arena->exhausted; i++) {
        struct merge_entry e = s->entries.at[i];

        if (e.definition.type != &config_record_message || select_entry(m, s, &e)) {
            s->entries.at[kept] = e;
            s->by_key[kept] = &s->entries.at[kept];
            kept++;
        }
    }
    if (s->by_key == NULL || m->arena->exhausted) {
        return fail(ERR_NOMEM, "the controller has too little memory");
    }
    s->entries.len = kept;
    if (s->uncovered.len > 0) {
        qsort(s->uncovered.at, (size_t)s->uncovered.len, sizeof(struct uuid), id_order);
    }
    qsort(s->by_key, (size_t)kept, sizeof(void *), entry_order);
    for (int32_t i = 1; i < kept && m->in->kind != DEFINE_ACLS; i++) {
        if (entry_order(&s->by_key[i - 1], &s->by_key[i]) == 0) {
            return fail(ERR_CORRUPT, "the checkpoint has a definition twice");
        }
    }
    return OK;
}

static enum err read_sides(struct merging *g)
{
    struct definitions_merge *m = g->m;
    struct bytes own;

    m->topic_count = m->in->topics.len / sizeof(*m->by_source);
    m->by_source = ARENA_ARRAY(m->arena, struct progress_topic, m->topic_count);
    m->local_ids = ARENA_ARRAY(m->arena, struct uuid, m->topic_count);
    if (m->by_source == NULL || m->local_ids == NULL) {
        return fail(ERR_NOMEM, "the controller has too little memory");
    }
    for (size_t i = 0; i < m->topic_count; i++) {
        memcpy(&m->by_source[i], m->in->topics.at + i * sizeof(*m->by_source),
               sizeof(*m->by_source));
        m->local_ids[i] = m->by_source[i].local_id;
    }
    qsort(m->by_source, m->topic_count, sizeof(*m->by_source), id_order);
    qsort(m->local_ids, m->topic_count, sizeof(*m->local_ids), id_order);
    TRY(read_side(m, m->in->records, false, &g->source));
    TRY(definitions_of_image(m->image, definition_section((enum definition_kind)m->in->kind),
                             m->arena, &own));
    return read_side(m, own, true, &g->local);
}

/* ---- writing ---- */

static void note(struct merging *g, struct bytes name, struct definition_ruling ruling)
{
    struct import_definitions_response *out = g->m->out;
    struct import_definitions_response_note n = {.is_problem =
                                                     ruling.verdict == DEFINITION_PROBLEM};

    if ((n.is_problem ? out->problems++ : out->kept++) < NOTES_MAX) {
        n.text = arena_format(g->m->arena, "%.*s: %.*s",
                              BYTES_ARG(bytes_slice(name, 0, NOTE_PART_BYTES)),
                              BYTES_ARG(bytes_slice(ruling.reason, 0, NOTE_PART_BYTES)));
        (void)ARRAY_APPEND(g->m->arena, out->notes.at, out->notes.len, g->note_room, n);
    }
}

static void put(struct merging *g, const struct message_info *type, const void *record)
{
    if (!g->m->in->validate_only) {
        metadata_put_record(g->m->metadata, type, record);
        g->written_bytes += RECORD_OVERHEAD_BYTES + message_size(type, type->last, record);
        g->m->out->has_more = g->written_bytes >= CHANGE_BYTES;
    }
}

static bool may_go_on(const struct merging *g)
{
    return !g->m->out->has_more && !g->m->arena->exhausted;
}

static bool follows(const struct merging *g, const struct merge_entry *local)
{
    return g->m->link != NULL && local != NULL &&
           (local->is_reversed || has_mark(&g->local, local) || has_mark(&g->source, local));
}

/* A subscription that was made by hand on a standby has another id than the source's. Both together would deliver everything twice. */
static bool is_superseded(const struct merging *g, const struct merge_entry *local)
{
    const struct forwarding_record *own = local->definition.record;

    if (g->m->link == NULL || local->definition.type != &forwarding_record_message ||
        own->kind != FORWARDING_SUBSCRIPTION) {
        return false;
    }
    for (int32_t i = 0; i < g->source.entries.len; i++) {
        const struct definition *d = &g->source.entries.at[i].definition;
        const struct forwarding_record *r = d->record;

        if (d->type == &forwarding_record_message && r->kind == own->kind &&
            uuid_equal(r->source_topic_id, own->source_topic_id) &&
            bytes_equal(r->target, own->target)) {
            return true;
        }
    }
    return false;
}

static void put_mark(struct merging *g, struct uuid key, struct uuid value)
{
    put(g, &copied_definition_record_message,
        &(struct copied_definition_record){.kind = g->m->in->kind,
                                           .key = key,
                                           .value = value,
                                           .origin = acl_origin_of(g->m->in->cluster_id)});
}

/* A mirror may have records that the source no longer has. So a schema stays, and its version is only soft-deleted. */
static void remove_entry(struct merging *g, const struct merge_entry *e)
{
    if (e->definition.type == &subject_version_record_message) {
        struct subject_version_record *version = e->definition.record;

        if (!version->deleted) {
            version->deleted = true;
            put(g, e->definition.type, version);
            put_mark(g, e->key, hash_of(g->m->arena, e->definition));
            g->m->out->removed++;
        }
    } else if (e->definition.type != &schema_record_message) {
        put(g, e->removal.type, e->removal.record);
        g->m->out->removed++;
    }
}

/* Goes backwards, because a record may depend on earlier ones. */
static void remove_deleted(struct merging *g)
{
    for (int32_t i = g->local.entries.len - 1; i >= 0 && may_go_on(g); i--) {
        const struct merge_entry *e = &g->local.entries.at[i];

        if (entry_of(&g->source, e->key) == NULL && (follows(g, e) || is_superseded(g, e))) {
            remove_entry(g, e);
        }
    }
    for (int32_t i = 0; g->m->link != NULL && i < g->local.marks.len && may_go_on(g); i++) {
        struct copied_definition_record mark = g->local.marks.at[i];

        /* A definition that the request does not cover keeps its mark, and so does a schema until it is gone. */
        mark.removed = entry_of(&g->source, mark.key) == NULL &&
                       (g->local.uncovered.len == 0 ||
                        bsearch(&mark.key, g->local.uncovered.at, (size_t)g->local.uncovered.len,
                                sizeof(mark.key), id_order) == NULL) &&
                       (entry_of(&g->local, mark.key) == NULL || g->m->in->kind != DEFINE_SCHEMAS);
        if (mark.removed) {
            put(g, &copied_definition_record_message, &mark);
        }
    }
}

/* A link may skip an id and copy it later. Without a stored bound, that id would count as deleted. */
static void store_deleted_bound(struct merging *g, struct definition d)
{
    if (g->m->link == NULL || g->m->in->validate_only ||
        (d.type != &schema_record_message && d.type != &schema_context_record_message)) {
        return;
    }
    const struct schema_store *s = metadata_pending_schemas(g->m->metadata);
    const struct bytes context = d.type == &schema_record_message
                                     ? ((const struct schema_record *)d.record)->context
                                     : ((const struct schema_context_record *)d.record)->name;
    const struct schema_deleted_mark mark = schema_deleted_bound(s, context, 0);

    if (schema_store_setting(s, SCHEMA_SETTING_CONFIG, bytes_of(mark.scope)).at == NULL) {
        put(g, &schema_setting_record_message,
            &(struct schema_setting_record){.setting_kind = SCHEMA_SETTING_CONFIG,
                                            .scope = bytes_of(mark.scope),
                                            .value = bytes_of(mark.value)});
    }
}

static void merge_entry(struct merging *g, const struct merge_entry *e)
{
    struct definitions_merge *m = g->m;
    const struct merge_entry *local = entry_of(&g->local, e->key);
    const bool is_equal = local != NULL && uuid_equal(local->value, e->value);
    struct definition_ruling ruling = {.verdict = DEFINITION_PRESENT};

    if (local == NULL && m->link != NULL && m->in->kind == DEFINE_USERS && has_mark(&g->local, e)) {
        ruling =
            (struct definition_ruling){DEFINITION_KEPT, BYTES("it was deleted in this cluster")};
    } else if (!is_equal) {
        ruling = definition_judge(m, e, local, follows(g, local));
    }
    if (ruling.verdict == DEFINITION_WRITE && !m->arena->exhausted) {
        store_deleted_bound(g, e->definition);
        put(g, e->definition.type, e->definition.record);
        m->out->written++;
        g->leaves_schema_range |=
            e->definition.type == &schema_record_message &&
            (m->link == NULL ||
             schema_ids_is_upcoming(image_schemas(m->image),
                                    ((const struct schema_record *)e->definition.record)->id));
    } else if (ruling.verdict == DEFINITION_PRESENT) {
        m->out->present++;
    } else {
        note(g, e->name, ruling);
        return;
    }
    if (m->link != NULL && (is_equal || ruling.verdict == DEFINITION_WRITE) &&
        !has_mark(&g->local, e)) {
        put_mark(g, e->key, e->value);
    }
}

/* Without the marks, a restored link would take its copies for this cluster's own, and keep what its source has revoked. Those of the
 * catalog depend on the old topic ids. */
static void restore_marks(struct merging *g)
{
    if (g->m->link != NULL || g->m->in->kind == DEFINE_CATALOG ||
        !image_is_restoring_cluster(g->m->image)) {
        return;
    }
    for (int32_t i = 0; i < g->source.marks.len && may_go_on(g); i++) {
        const struct copied_definition_record *mark = &g->source.marks.at[i];

        if (!mark->removed && image_record_find(g->m->image, RECORDS_COPIED, mark) == NULL) {
            put(g, &copied_definition_record_message, mark);
        }
    }
}

/* ACLs are added all or none, because leaving one out could allow more than the source does. Returns NULL if they can be added. */
static const char *check_acls(const struct merging *g)
{
    const struct definitions_merge *m = g->m;
    struct acl_lockout lockout = {
        .local = acl_index_of(m->image),
        .user = m->caller,
        .nodes_use_default =
            m->nodes_need_acls && config_bool(m->config, CONFIG_ALLOW_EVERYONE_IF_NO_ACL_FOUND)};
    int32_t count = g->local.entries.len;

    if (!access_is_enabled(m->config)) {
        return "this cluster has no authorizer, and allows everything; set authorizer.class.name";
    }
    for (int32_t i = 0; i < g->source.entries.len && lockout.local != NULL; i++) {
        const struct merge_entry *e = &g->source.entries.at[i];

        if (acl_why_invalid(e->definition.record) != NULL) {
            return "one of them is invalid";
        }
        acl_lockout_add(&lockout, e->definition.record);
        count += entry_of(&g->local, e->key) == NULL;
    }
    if (lockout.local == NULL || count > ACL_COUNT_MAX) {
        return "there would be too many";
    }
    return acl_lockout_end(&lockout) == ACL_LOCKOUT_NONE
               ? NULL
               : "they could lock out you or this cluster's nodes; grant ClusterAction to the "
                 "nodes, and restore as a super user";
}

static enum err check_request(struct definitions_merge *m)
{
    const struct import_definitions_request *in = m->in;

    if (!image_allows(m->image, FEATURE_LEVEL_7) || in->kind < 0 ||
        in->kind >= DEFINITION_KIND_COUNT) {
        return fail(ERR_UNSUPPORTED, FEATURE_LEVEL_ADVICE);
    }
    if (uuid_is_zero(in->link_id)) {
        return in->validate_only || image_running_restore(m->image) != NULL
                   ? OK
                   : fail(ERR_USAGE, "the restore has ended");
    }
    if (in->kind == DEFINE_ACLS || in->kind == DEFINE_QUOTAS || in->kind == DEFINE_LINKS) {
        return fail(ERR_USAGE, "only a restore applies them");
    }
    m->link = image_link_by_id(m->image, in->link_id);
    for (int32_t i = 0; m->link != NULL && i < m->link->skipped_steps.len; i++) {
        if (in->kind == DEFINE_USERS &&
            bytes_equal(m->link->skipped_steps.at[i], BYTES("secrets"))) {
            return fail(ERR_USAGE, "the link skips secrets");
        }
    }
    return m->link != NULL && !m->link->ended ? OK : fail(ERR_USAGE, "the link has ended");
}

void definitions_merge(struct definitions_merge *m)
{
    struct merging g = {.m = m};
    enum err e = check_request(m);

    if (e != OK || (e = read_sides(&g)) != OK) {
        m->out->error_code = e == ERR_CORRUPT ? KAFKA_INVALID_RECORD : KAFKA_POLICY_VIOLATION;
        m->out->error_message = arena_copy(m->arena, bytes_of(err_explain(e)));
        return;
    }
    const char *refusal =
        m->in->kind == DEFINE_ACLS && g.source.entries.len > 0 ? check_acls(&g) : NULL;

    if (refusal != NULL) {
        note(&g, BYTES("all ACLs"),
             (struct definition_ruling){DEFINITION_PROBLEM, bytes_of(refusal)});
        return;
    }
    remove_deleted(&g);
    for (int32_t i = 0; i < g.source.entries.len && may_go_on(&g); i++) {
        merge_entry(&g, &g.source.entries.at[i]);
    }
    restore_marks(&g);
    if (g.leaves_schema_range && !m->in->validate_only) {
        metadata_skip_schema_ids(m->metadata);
    }
}
