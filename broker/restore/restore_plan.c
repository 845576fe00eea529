/* broker/restore/restore_plan.c: selects the topics of a restore, and stores its record.
 *
 * A restored topic gets a new id. So it shares no folder in the store with the original, and a late request of a cancelled restore
 * cannot reach the next one.
 */
#include "broker/restore/restore_plan.h"

#include "base/err_explain.h"
#include "broker/checkpoint/positions.h"
#include "broker/security/owner.h"
#include "broker/tiering/cluster_name.h"
#include "schema/apis.h"

enum { READS_MAX = 3 };

void restore_plan_clear(struct restore_plan *p)
{
    struct core *c = p->reader.store.task.core;

    task_cancel(&p->reader.store.task);
    definitions_apply_deinit(&p->apply);
    backup_reader_clear(&p->reader);
    memset(p, 0, sizeof(*p));
    store_task_init(&p->reader.store, c);
}

void restore_lines_add(struct arena *arena, struct string_array *lines, struct bytes line)
{
    line = bytes_slice(line, 0, RESTORE_LINE_BYTES_MAX);
    for (int32_t i = 0; i < lines->len; i++) {
        if (bytes_equal(lines->at[i], line)) {
            return;
        }
    }
    if (lines->len == 0) {
        lines->at = string_array_new(arena, RESTORE_LINES_MAX).at;
    }
    if (lines->len < RESTORE_LINES_MAX) {
        line = lines->len == RESTORE_LINES_MAX - 1 ? BYTES("and more") : arena_copy(arena, line);
        if (!arena->exhausted) {
            lines->at[lines->len++] = line;
        }
    }
}

struct bytes restore_record_write(struct arena *arena, const struct backup_restore_record *r)
{
    return message_bytes(arena, &backup_restore_record_message, 0, r);
}

bool restore_record_read(struct bytes encoded, struct arena *arena,
                         struct backup_restore_record *out)
{
    struct wire_reader r = wire_reader_of(encoded);

    if (message_read(&r, arena, &backup_restore_record_message, 0, out) != OK) {
        return false;
    }
    const struct string_array missing = out->missing;

    out->missing.len = 0;
    for (int32_t i = 0; i < missing.len; i++) {
        restore_lines_add(arena, &out->missing, missing.at[i]);
    }
    return !arena->exhausted && out->stage >= 0 && out->stage < RESTORE_STAGE_COUNT;
}

bool restore_plan_is_copy(const struct restore_plan *p)
{
    return !bytes_equal(p->record.topic, p->record.new_name);
}

struct bytes restore_plan_name(const struct restore_plan *p, int32_t i)
{
    return p->record.topic.len > 0 ? p->record.new_name : p->topics.at[i].saved->name;
}

struct backup_range restore_plan_range(const struct restore_plan *p, int32_t topic,
                                       int32_t partition)
{
    const struct checkpoint_topic *t = &p->topics.at[topic];

    return (struct backup_range){.checkpoint_id = p->record.checkpoint_id,
                                 .topic_id = t->saved->topic_id,
                                 .partition = partition,
                                 .start = t->partitions[partition].start_offset,
                                 .end = t->partitions[partition].end_offset};
}

bool restore_plan_choose_topics(struct restore_plan *p)
{
    struct task *t = &p->reader.store.task;
    int32_t count = 0;

    if (t->err != OK) {
        return false;
    }
    const enum err e = checkpoint_read_topics(&p->reader.checkpoint, t->arena, &p->topics);

    if (e != OK) {
        store_task_fail(t, e, "the checkpoint cannot be read: %s", err_explain(e));
        return false;
    }
    for (int32_t i = 0; i < p->topics.len; i++) {
        if (p->record.topic.len == 0 || bytes_equal(p->topics.at[i].saved->name, p->record.topic)) {
            p->topics.at[count++] = p->topics.at[i];
        }
    }
    p->topics.len = count;
    p->is_own = bytes_equal(p->record.source, cluster_own_name(t->core->image, t->arena));
    owner_of(t->core->config, p->record.owner, &p->owner);
    return true;
}

bool restore_plan_find_topics(struct restore_plan *p)
{
    struct task *t = &p->reader.store.task;
    const struct backup_restore_record *running = image_running_restore(t->core->image);

    if (running == NULL || !uuid_equal(running->restore_id, p->record.restore_id)) {
        store_task_fail(t, ERR_AGAIN, "the restore has ended");
        return false;
    }
    p->ids = ARENA_ARRAY(t->arena, struct progress_topic, p->topics.len + 1);
    if (p->ids == NULL) {
        store_task_fail(t, ERR_NOMEM, "out of memory for the topics");
        return false;
    }
    for (int32_t i = 0; i < p->topics.len; i++) {
        const struct image_topic *topic =
            image_topic_by_name(t->core->image, restore_plan_name(p, i));

        p->ids[i].source_id = p->topics.at[i].saved->topic_id;
        if (topic != NULL && image_is_restoring_topic(t->core->image, topic->id)) {
            p->ids[i].local_id = topic->id;
        } else {
            restore_plan_say(p, &p->record.missing,
                             "topic %.*s, which was deleted during the restore",
                             BYTES_ARG(restore_plan_name(p, i)));
        }
    }
    return true;
}

struct uncommitted {
    struct restore_plan *plan;
    struct bytes noted; /* the last group; points into the checkpoint */
};

static bool is_restored(void *search, const struct saved_position *at)
{
    const struct uncommitted *u = search;

    return checkpoint_topic_of(&u->plan->topics, at->topic_id) != NULL;
}

static int64_t start_of(void *search, const struct saved_position *at)
{
    struct uncommitted *u = search;
    struct restore_plan *p = u->plan;
    const struct checkpoint_topic *t = checkpoint_topic_of(&p->topics, at->topic_id);

    if (t == NULL || at->partition < 0 || at->partition >= t->saved->partition_count) {
        return -1;
    }
    const struct saved_ends_partition *ends = &t->partitions[at->partition];

    if (ends->start_offset < ends->end_offset && p->notes.len < RESTORE_LINES_MAX &&
        !bytes_equal(u->noted, at->group)) {
        u->noted = at->group;
        restore_plan_say(p, &p->notes,
                         "group %.*s reads from the start where it had not committed, such as in "
                         "%.*s; 'weir group seek' changes that",
                         BYTES_ARG(at->group), BYTES_ARG(t->saved->name));
    }
    return ends->start_offset;
}

enum err restore_plan_add_positions(struct restore_plan *p)
{
    struct task *t = &p->reader.store.task;
    struct uncommitted u = {.plan = p};
    struct arena scratch;
    const struct later_positions from = {
        &p->reader.checkpoint, start_of, is_restored, &u, &scratch, false};

    arena_init(&scratch, t->arena->bytes_max);
    scratch.account = t->arena->account;
    const enum err e = checkpoint_add_positions(t->core, &p->reader.checkpoint, &from);

    arena_deinit(&scratch);
    return e;
}

static void checkpoint_read(struct task *t);

static void index_read(struct task *t)
{
    struct restore_plan *p = restore_plan_of(t);

    if (t->err == OK) {
        backup_read_checkpoint(&p->reader, p->record.checkpoint_id, checkpoint_read);
    } else {
        p->next(t);
    }
}

/* A running backup may have moved a section since the index was read. */
static void checkpoint_read(struct task *t)
{
    struct restore_plan *p = restore_plan_of(t);

    if (t->err == ERR_CORRUPT && ++p->reads < READS_MAX) {
        t->err = OK;
        backup_read_index(&p->reader, p->record.source, index_read);
    } else {
        p->next(t);
    }
}

void restore_plan_read(struct restore_plan *p, task_step *next)
{
    p->next = next;
    p->reads = 0;
    index_read(&p->reader.store.task);
}

static void synced(struct task *t)
{
    if (t->err != OK) {
        store_task_fail(t, ERR_AGAIN, "the controller did not respond");
    }
    restore_plan_of(t)->after_update(t);
}

static void updated(struct task *t)
{
    struct restore_plan *p = restore_plan_of(t);

    if (t->err == OK && p->updated.error_code != KAFKA_NONE) {
        store_task_fail(t, p->updated.error_code == KAFKA_POLICY_VIOLATION ? ERR_USAGE : ERR_AGAIN,
                        "%.*s", BYTES_ARG(p->updated.error_message));
    }
    if (t->err == OK) {
        task_sync_metadata(t, BROKER_CALL_US, synced);
    } else {
        p->after_update(t);
    }
}

void restore_plan_update(struct restore_plan *p, enum restore_action action,
                         struct update_restore_request_topics topics, task_step *next)
{
    struct task *t = &p->reader.store.task;
    const struct update_restore_request in = {
        .action = (int8_t)action,
        .record = restore_record_write(t->arena, &p->record),
        .next_producer_id = p->is_own ? -1 : MAX(p->reader.checkpoint.next_producer_id, 0),
        .topics = topics};

    p->after_update = next;
    task_call(
        t,
        (struct task_call){
            .to = task_controller(), .api = API_UPDATE_RESTORE, .in = &in, .out = &p->updated},
        updated);
}
