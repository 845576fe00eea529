/* broker/tiering/remote_store_check.c: before a leader's first request, checks that it has the right store.
 *
 * A mistyped weir.remote.url or a directory that is not mounted looks like an empty store. Records that were moved there would become
 * unreadable when the mistake is corrected.
 *
 * OLD PARTITION  Its folder must have a key. Any key is enough, so that one lost object does not stop uploads.
 * NEW PARTITION  The store must have the cluster's heartbeat, which one broker writes for all. Each core checks that once.
 */
#include "broker/tiering/tiered_log.h"

enum { POLL_US = 250 * 1000, POLLS_MAX = 40 };

struct check {
    struct remote_job job;
    int polls; /* the first heartbeat comes a moment after the first tiered topic */
};

static void pass(struct remote_job *j)
{
    ((struct tiered_log *)j->owner)->session->is_store_checked = true;
    remote_job_succeed(j);
}

static void listed(struct remote_job *j)
{
    if (j->request.list.entry_count > 0) {
        pass(j);
    } else if (j->after.len > 0) {
        remote_job_list(j, 1, listed);
    } else {
        remote_job_fail(j, TIERED_WRONG_STORE);
    }
}

static void read_heartbeat(struct remote_job *j);

static void heartbeat_read(struct remote_job *j)
{
    const struct tiered_log *t = j->owner;

    if (j->request.err == OK) {
        pass(j);
    } else if (t->troubles[WORK_LOAD].failures == 0 && ++((struct check *)j)->polls < POLLS_MAX) {
        remote_job_sleep(j, POLL_US, read_heartbeat);
    } else {
        remote_job_fail(j, REMOTE_NO_HEARTBEAT);
    }
}

static void read_heartbeat(struct remote_job *j)
{
    remote_job_find_heartbeat(j, heartbeat_read);
}

static void start(struct remote_job *j)
{
    const struct tiered_session *s = ((struct tiered_log *)j->owner)->session;

    if (s->next.published.name.revision != 0 || s->list.count > 0) {
        j->key = s->folder;
        remote_job_list(j, 1, listed);
    } else {
        read_heartbeat(j);
    }
}

const struct remote_job_kind remote_store_check_job = {"use the object store", sizeof(struct check),
                                                       start, NULL, NULL};
