/* storage/journal/commit.c: the group commit of a core. Appends either become durable or are rolled back.
 *
 * GROUPS   All appends of one turn of the event loop share one write and one fsync, also with other cores (member.h). One part is in
 *          flight (`flying`) while the next one collects (`open`). Each has a list of logs, and marks in each log
 *          (storage_internal.h) track its progress.
 * WRITTEN  Once write() has returned, the bytes survive a crash of the process. A log that requested it (plog_want_written) is
 *          notified then, before the fsync. The helper starts the fsync without waiting for that. If no log requested it, write
 *          and fsync are a single job.
 * FAILURE  Each affected log is rolled back to its last durable mark, and its owner is notified. Records that were already reported
 *          as written are kept, because consumers may have read them.
 * RETRY    The failed file is never written or synced again. The journal continues in another file: first with the group that was
 *          reported as written, if there is one, then with the start, end and note of every log that lost entries. So a failed
 *          group that did reach the disk is truncated again at the next startup. Appends are accepted when that is durable.
 * LIMIT    A full disk is retried once a second for ever. After an I/O error the first attempt starts at once, and the other logs
 *          only wait for it. Further attempts follow once a second. After JOURNAL_ERRORS_MAX errors without a quiet minute between them,
 *          the journal's cores refuse appends until the next startup.
 */
#include "storage/storage_internal.h"

#include <stdio.h>

/* Rolls the log's end back to l->flying. Its files are truncated later, when the journal has recorded the new end. */
static void take_back(struct store *s, struct plog *l)
{
    if (!list_linked(&l->failed_link)) {
        list_add_last(&s->failed_logs, &l->failed_link);
    }
    if (!list_linked(&l->told_link)) {
        list_add_last(&s->told_logs, &l->told_link);
    }
    l->wants_written = false;
    ASSERT(l->flying.at >= l->stable.at); /* nothing durable is rolled back */
    plog_take_back(l, &l->flying);
    if (l->cut.pending) {
        l->cut.ticket = UINT64_MAX;
    }
}

/* Rolls back all affected logs before any callback runs. A `kept` group will be written again, so its entries stay. */
static void take_back_all(struct store *s, bool kept)
{
    while (!kept && !list_empty(&s->flying_logs)) {
        struct plog *l = CONTAINER_OF(list_take_first(&s->flying_logs), struct plog, flying_link);

        if (!s->told_written || !l->flying_wants_written) {
            l->flying = l->stable;
        }
        take_back(s, l);
    }
    while (!list_empty(&s->open_logs)) {
        take_back(s, CONTAINER_OF(list_take_first(&s->open_logs), struct plog, open_link));
    }
    list_for_each (&s->bypasses, link) {
        struct plog *l = CONTAINER_OF(link, struct plog, bypass.link);

        l->bypass.named_next = 0;
        if (l->end.at > l->flying.at && l->bypass.way != BYPASS_LOST) {
            take_back(s, l);
        }
    }
}

bool commit_will_retry(const struct store *s)
{
    return s->journal_err != OK && s->journal_errors.count < JOURNAL_ERRORS_MAX;
}

static void parts_failed(struct store *s, enum err e, bool is_first_error)
{
    /* If a retry has failed, the logs' owners already know of the failure and have appended nothing since. The exception is a group
     * that was already reported as written: its owners are still waiting for the result. */
    bool known = s->trying && !s->told_written;

    s->trying = false;
    s->journal_errors.switching = is_first_error && s->journal_err == OK;
    s->journal_err = store_refusal_of(e);
    s->retry_us = s->journal_errors.switching ? s->now_us : env_now_us(s->env) + RETRY_US;
    if (e == ERR_NOSPACE) {
        reserve_lend(s);
    }

    bool keep = s->told_written && commit_will_retry(s);

    journal_drop(&s->journal, keep);
    take_back_all(s, keep);
    s->told_written = keep;
    store_state_changed(s, "journal");
    while (!list_empty(&s->told_logs)) {
        struct plog *l = CONTAINER_OF(list_take_first(&s->told_logs), struct plog, told_link);

        if (reset_is_pending(l) && !(keep && l->raft->reset_ticket <= s->ticket_flying)) {
            reset_lose(l, commit_will_retry(s));
        }
        if (!known) {
            plog_tell(l, s->journal_err);
        }
    }
}

static void write_work(struct store_job *j)
{
    j->err = journal_write(&j->store->journal.shared->files.write);
}

static void sync_work(struct store_job *j)
{
    if (j->store->journal.shared->files.write.err ==
        OK) { /* otherwise the write has reported the error */
        j->err = journal_sync(&j->store->journal.shared->files.write);
    }
}

static void write_and_sync_work(struct store_job *j)
{
    write_work(j);
    sync_work(j);
}

static void job_drop(struct store_job *j)
{
    (void)j; /* the job is embedded in the store */
}

static void accept_again(struct store *s)
{
    ASSERT(s->journal_err != OK && !s->journal.kept && s->journal.open.entry_count == 0);
    s->trying = s->journal_errors.switching = false;
    s->journal_err = OK;
    s->journal_lacks_memory = false;
    while (!list_empty(&s->failed_logs)) {
        (void)list_take_first(&s->failed_logs);
    }
    store_state_changed(s, "journal");
}

/* The part is written but not synced yet. */
static void part_written(struct store *s)
{
    s->told_written = true;
    list_for_each (&s->flying_logs, link) {
        struct plog *l = CONTAINER_OF(link, struct plog, flying_link);

        if (l->flying_wants_written && !list_linked(&l->told_link)) {
            l->written_end = l->flying.offset;
            list_add_last(&s->told_logs, &l->told_link);
        }
    }
    while (!list_empty(&s->told_logs)) {
        plog_tell(CONTAINER_OF(list_take_first(&s->told_logs), struct plog, told_link), OK);
    }
}

static void part_durable(struct store *s)
{
    bool kept = s->trying && s->told_written; /* this was the retry of a failed group */

    s->told_written = false;
    s->group_ended = true;
    s->stats.groups++;
    bypass_report_end_group(s);
    ASSERT(s->ticket_flying >= s->ticket_durable);
    s->ticket_durable = s->ticket_flying;
    if (kept && !list_empty(&s->failed_logs)) {
        s->trying = false; /* the state of the failed logs is written next, without a pause */
        s->retry_us = s->now_us;
    } else if (s->trying) {
        accept_again(s);
    }
    for (size_t n = s->flying_logs.len; n > 0; n--) {
        struct list_link *link = list_take_first(&s->flying_logs);

        if (link == NULL) {
            break;
        }
        struct plog *l = CONTAINER_OF(link, struct plog, flying_link);
        ASSERT(l->stable.at <= l->flying.at && l->flying.at <= l->journaled.at);
        l->stable = l->flying;
        flush_durable(l);
        bypass_durable(l);
        plog_tell(l, OK);
    }
}

bool store_take_news(struct store *s)
{
    struct journal_news news;

    if (!journal_has_news(&s->journal)) {
        return false;
    }
    journal_take_news(&s->journal, &news);
    if (news.is_written && !news.is_durable && news.err == OK) {
        part_written(s);
    }
    if (news.was_full) {
        (void)snprintf(s->cause, sizeof(s->cause), "no space for a new journal file or a segment");
        reserve_lend(s);
        store_state_changed(s, "journal");
    }
    if (news.is_durable) {
        part_durable(s);
    }
    if (news.err != OK) {
        store_note_cause(s, news.err, news.cause);
        s->journal_errors.count = news.error_count;
        s->journal_lacks_memory = news.err == ERR_NOMEM;
        parts_failed(s, news.err, news.is_first_error);
    }
    if (s->journal.view.is_stuck && s->flush_err != ERR_IO) {
        store_note_cause(s, ERR_IO, "another core of the same journal has failed");
        store_flush_failed(s, ERR_IO, "journal");
    }
    return true;
}

/* A write error is handled when the sync job returns. */
static void write_done(struct store *s, struct store_job *j)
{
    if (j->err == OK) {
        journal_group_written(&s->journal);
        (void)store_take_news(s);
    }
}

static void sync_done(struct store *s, struct store_job *j)
{
    journal_group_end(&s->journal, j->err != OK ? j->why : s->write_job.why);
    (void)store_take_news(s);
}

/* Writes and syncs the journal's next group, if it is ready. */
static bool write_group(struct store *s)
{
    const struct journal_write *w = journal_group_begin(&s->journal);

    if (w == NULL) {
        return false;
    }
    s->stats.group_bytes += w->len;
    s->write_job = (struct store_job){.work = write_work, .done = write_done, .drop = job_drop};
    s->journal_job =
        (struct store_job){.work = w->reports_written ? sync_work : write_and_sync_work,
                           .done = sync_done,
                           .drop = job_drop};
    if (w->reports_written) {
        store_submit(s, s->journal.shared->lane, &s->write_job);
    }
    store_submit(s, s->journal.shared->lane, &s->journal_job);
    return true;
}

static void move_logs_in_flight(struct store *s)
{
    while (!list_empty(&s->open_logs)) {
        struct plog *l = CONTAINER_OF(list_take_first(&s->open_logs), struct plog, open_link);

        bypass_note_group(l, l->journaled.at - MIN(l->flying.at, l->journaled.at));
        l->flying = l->journaled;
        l->flying_wants_written = l->wants_written;
        l->wants_written = l->wants_written && l->end.at > l->flying.at;
        list_add_last(&s->flying_logs, &l->flying_link);
    }
}

static struct journal_offer offer_of(const struct store *s)
{
    struct journal_offer offer = {.is_allowed = s->journal_err == OK || s->trying,
                                  .is_copy = s->has_copies && !s->has_originals};

    if (!s->journal.busy && !s->journal.is_queued) {
        list_for_each (&s->open_logs, link) {
            offer.wants_written |= CONTAINER_OF(link, const struct plog, open_link)->wants_written;
        }
    }
    return offer;
}

void commit_start(struct store *s)
{
    do {
        if (journal_hand_in(&s->journal, offer_of(s))) {
            s->has_copies = s->has_originals = false;
            s->ticket_flying = s->ticket_next;
            bypass_report_begin_group(s);
            move_logs_in_flight(s);
        }
    } while (write_group(s) && s->inline_jobs);
}

static enum err restate_failed_logs(struct store *s)
{
    enum err e = OK;

    s->journal_errors.restating = true;
    list_for_each (&s->failed_logs, link) {
        e = e == OK ? plog_journal_state(CONTAINER_OF(link, struct plog, failed_link)) : e;
    }
    s->journal_errors.restating = false;
    return e;
}

/* Retries after a journal failure, in a new file whose first groups record the state of the affected logs. */
void commit_try_again(struct store *s)
{
    if (!commit_will_retry(s) || s->now_us < s->retry_us) {
        return;
    }
    s->retry_us = s->now_us + RETRY_US;
    if (s->trying) {
        return; /* the attempt is waiting for memory or a file */
    }
    if (s->journal.kept) {
        s->trying = true;
        return;
    }
    if (list_empty(&s->failed_logs)) {
        journal_retry_needless(&s->journal);
        accept_again(s);
        return;
    }
    const enum err e = restate_failed_logs(s);
    if (e == ERR_NOMEM) {
        parts_failed(s, s->journal_err, false);
        return;
    }
    if (e != OK) {
        s->journal_lacks_memory = false;
        journal_retry_impossible(&s->journal, s->cause);
        parts_failed(s, ERR_NOSPACE, false);
        return;
    }
    (void)store_ticket(s);
    s->trying = true;
}
