/* broker/tiering/log_match.c: decides whether the local log and the objects belong to one history.
 *
 * Leader epochs cannot show that, because two copies of a disk count up from the same one. So the last batch that both should have is
 * compared. Its checksum covers its timestamps and its producer.
 */
#include "broker/tiering/remote_import.h"

static void conclude(struct remote_import *im, bool matches)
{
    im->match = matches ? LOG_MATCHES : LOG_DIFFERS;
    im->after_step(&im->scan.job);
}

static const struct remote_entry *entry_with(const struct remote_list *l, int64_t offset)
{
    size_t i = remote_list_find(l, offset);

    return i < l->count && l->at[i].summary.base_offset <= offset ? &l->at[i] : NULL;
}

/* The bucket's log start has passed the whole local log. Those records have expired, unless they were written later. */
static bool is_expired(const struct remote_import *im)
{
    const struct tiered_log *t = im->scan.job.log;

    return im->common_end <= MIN(t->session->next.range.end, t->session->valid_end) ||
           plog_stamp_at(t->partition->log, im->common_end - 1).append_ms <
               im->newest.name.revision;
}

/* Returns true if the objects lack an offset between `from` and common_end. They cannot replace the local log then. */
static bool has_hole(const struct remote_import *im, int64_t from)
{
    for (int64_t at = MAX(from, im->state.range.start); at < im->common_end;) {
        const struct remote_entry *e = entry_with(&im->list, at);

        if (e == NULL) {
            return true;
        }
        at = e->end;
    }
    return false;
}

/* Compares the map's list with the bucket's, for offsets that are no longer on disk. */
static bool lists_match(const struct remote_import *im)
{
    const struct tiered_session *s = im->scan.job.log->session;
    int64_t last = MIN(im->common_end, s->next.range.end) - 1;
    const struct remote_entry *own = entry_with(&s->list, last),
                              *other = entry_with(&im->list, last);

    return own == NULL || other == NULL || own->id == other->id;
}

static void local_read(struct remote_job *j);
static bool compare_batch(struct remote_scan *scan, const struct batch *b);

void log_match_start(struct remote_import *im, remote_step *done)
{
    struct plog *log = im->scan.job.log->partition->log;

    im->step = IMPORT_MATCHING_LOG;
    im->after_step = done;
    im->common_end = MIN(plog_end(log), im->state.range.end);
    if (im->common_end <= plog_start(log)) {
        conclude(im, lists_match(im));
        return;
    }
    im->scan.job.read = (struct plog_read){.log = log,
                                           .offset = im->common_end - 1,
                                           .offset_end = plog_end(log),
                                           .bytes_max = 1,
                                           .first_whole = true};
    remote_job_read_log(&im->scan.job, local_read);
}

static void local_read(struct remote_job *j)
{
    struct remote_import *im = import_at(j, IMPORT_MATCHING_LOG);
    const struct plog_read *r = &j->read;
    const struct tiered_log *t = j->log;
    int64_t last = im->common_end - 1;

    if (r->err != OK || r->next_offset <= last) {
        remote_job_fail(j, "the end of the local log cannot be read yet");
        return;
    }
    bool has_batch = r->range_count > 0 && batch_header_read(r->ranges[0].at, &im->local) == OK &&
                     im->local.base_offset <= last && im->local.record_count > 0;

    plog_read_release(&j->read);
    if (has_hole(im, plog_start(t->partition->log)) && !tiered_log_is_blank(t)) {
        conclude(im, false);
    } else if (!has_batch) {
        im->match = tiered_log_may_resume(t) ? LOG_WAS_FILLED : LOG_DIFFERS;
        im->after_step(j);
    } else if (entry_with(&im->list, last) == NULL) {
        conclude(im, is_expired(im));
    } else {
        im->match = LOG_DIFFERS;
        remote_scan_start(&im->scan, entry_with(&im->list, last), last, compare_batch,
                          im->after_step);
    }
}

/* Compares the uploaded batch with the local one. Their checksums may differ if a trim has rewritten one of them. */
static bool compare_batch(struct remote_scan *scan, const struct batch *b)
{
    struct remote_import *im = import_at(&scan->job, IMPORT_MATCHING_LOG);
    const struct batch_header *own = &im->local, *other = &b->header;
    bool is_trimmed = own->record_count != other->record_count &&
                      own->max_timestamp == other->max_timestamp &&
                      own->base_offset < im->state.range.start;

    if (batch_next_offset(own) == batch_next_offset(other) &&
        (own->crc == other->crc || is_trimmed)) {
        im->match = LOG_MATCHES;
    }
    return false;
}
