/* broker/tiering/remote_store_check.c: compares a partition's state with its folder, before a leader's first change and before each
 * manifest and deletion.
 *
 * NEWER  A revision is committed before its manifest is written. So a higher one shows that the state is old, or that a copy has written.
 *        The first comparison of a session also looks for objects that came after the last manifest.
 * LOST   A mistyped weir.remote.url or a directory that is not mounted looks like an empty store. Records that were moved there would
 *        become unreadable when the mistake is corrected. So the folder must have a manifest, or an object that was published. If it has
 *        neither, the partition starts over once no record depends on the folder.
 */
#include "broker/tiering/tiered_log.h"

#include <stdio.h>

static void reload(struct remote_job *j, enum tiered_reload why)
{
    struct tiered_log *t = j->log;

    t->reload = why;
    t->session->must_close = true;
    remote_job_succeed(j);
}

/* Returns true if an object after the list's end is not just an earlier leader's unfinished upload. Such an upload has an intention,
 * and its records are in the log. */
static bool is_unexplained(const struct tiered_log *t, const struct remote_entry *e)
{
    const struct remote_state *s = &t->session->next;

    return !t->session->is_store_checked && e->history == s->range.history &&
           e->end > s->range.end &&
           (e->summary.base_offset < s->sweep_from || e->end > plog_end(t->partition->log) ||
            t->gate == GATE_UNCHECKED);
}

static remote_step listed, import, manifest_probed, folder_lost, heartbeat_read;

void tiered_job_compare(struct remote_job *j, remote_step *next)
{
    struct tiered_session *s = j->log->session;

    s->comparison.next = next;
    s->comparison.has_own = s->next.published.name.revision == 0 && s->list.count == 0;
    s->comparison.has_newer = s->comparison.is_whole = false;
    j->key = j->after = s->folder;
    remote_key_add_offset(&j->after, s->is_store_checked ? INT64_MAX : s->next.range.end);
    remote_job_list(j, 0, listed);
}

static void listed(struct remote_job *j)
{
    const struct tiered_log *t = j->log;
    struct tiered_session *s = t->session;

    for (uint32_t i = 0; i < j->request.list.entry_count; i++) {
        struct remote_name name = remote_job_listed(j, i);

        if (name.kind == REMOTE_NAME_MANIFEST) {
            s->comparison.has_own = true;
            s->comparison.has_newer |= name.manifest.revision > s->next.revision;
        } else if (name.kind == REMOTE_NAME_ENTRY) {
            s->comparison.has_own |= s->next.published.name.revision == 0 ||
                                     name.entry.summary.base_offset < s->next.published.end;
            s->comparison.has_newer |= is_unexplained(t, &name.entry);
        }
    }
    if (s->comparison.has_newer) {
        remote_job_check_owner_id(j, import);
    } else if (j->after.len > 0 && !(s->comparison.is_whole && s->comparison.has_own)) {
        remote_job_list(j, 0, listed);
    } else if (s->comparison.has_own) {
        s->is_folder_lost = false;
        s->comparison.next(j);
    } else if (!s->comparison.is_whole) {
        s->comparison.is_whole = true;
        remote_job_list(j, 0, listed);
    } else {
        j->key = s->folder;
        remote_key_add_manifest(&j->key, s->next.published.name);
        j->request = (struct object_request){
            .verb = OBJECT_GET, .get = {.len = 1, .to = arena_alloc(j->task.arena, 1)}};
        if (j->request.get.to == NULL) {
            remote_job_fail(j, "out of memory");
        } else {
            remote_job_submit(j, manifest_probed);
        }
    }
}

/* Some stores list a folder as empty if it begins with many deleted versions. */
static void manifest_probed(struct remote_job *j)
{
    struct tiered_session *s = j->log->session;

    s->is_folder_lost = j->request.err != OK;
    if (s->is_folder_lost) {
        s->is_store_checked = false;
        remote_job_check_owner(j, folder_lost);
    } else {
        s->comparison.next(j);
    }
}

static void import(struct remote_job *j)
{
    struct tiered_log *t = j->log;

    tiered_gate_set(t, t->gate == GATE_COMPARING ? GATE_BEHIND : t->gate);
    reload(j, RELOAD_IMPORT);
}

static void folder_lost(struct remote_job *j)
{
    remote_job_find_heartbeat(j, heartbeat_read);
}

/* Starts over if no record depends on the lost folder. An unconfirmed store may be the wrong one, so there the operator must trim
 * all published records first, even those that are still on disk. */
static void heartbeat_read(struct remote_job *j)
{
    const struct tiered_log *t = j->log;
    const struct remote_state *s = &t->session->state;
    bool is_confirmed = store_has_heartbeats(j->core) && j->folder->store_id != 0;
    int64_t lost_end = MAX(plog_start(t->partition->log), is_confirmed ? 0 : s->published.end);
    char text[TIERING_FAILURE_BYTES];

    if (j->request.err != OK || store_access(j->core) != STORE_GRANTED) {
        remote_job_fail(j, TIERED_WRONG_STORE);
    } else if (s->range.start >= lost_end && s->range.start == plog_start(t->partition->log)) {
        reload(j, RELOAD_EMPTY);
    } else {
        (void)snprintf(text, sizeof(text),
                       TIERED_WRONG_STORE
                       ", or give them up by trimming partition %d to offset %" PRId64,
                       t->partition->key.partition, lost_end);
        remote_job_fail(j, text);
    }
}

static void pass(struct remote_job *j);

static void start(struct remote_job *j)
{
    tiered_job_compare(j, pass);
}

static void pass(struct remote_job *j)
{
    struct tiered_log *t = j->log;

    t->session->is_store_checked = true;
    if (!t->session->must_close) {
        t->may_be_old = false;
        tiered_gate_set(t, GATE_OPEN);
        if (tiered_gate_note_checked(t)) {
            tiered_log_save(t);
        }
    }
    remote_job_succeed(j);
}

const struct remote_job_kind remote_store_check_job = {"use the object store",
                                                       sizeof(struct remote_job), start, NULL};
