/* storage/recovery/opening_producers.c: recovers the producers of deleted segments when a log is scanned from its beginning.
 *
 * A checkpoint that no longer matches the files still has their state. After a crash, the files of the segments that were deleted since
 * that checkpoint have the rest. If either is missing, those producers are forgotten (storage/producers/unknown_loss.h).
 */
#include "base/log.h"
#include "storage/producers/aborted_spill.h"
#include "storage/producers/unknown_loss.h"
#include "storage/recovery/opening.h"

enum {
    AHEAD_MS_MAX = 60 * 60 * 1000,      /* the default of message.timestamp.after.max.ms */
    CLIENT_DELIVERY_MS = 5 * 60 * 1000, /* the longest default delivery timeout of clients */
};

/* The offset up to which the checkpoint describes the log. A truncation below the checkpoint's start came before the checkpoint. */
static int64_t valid_end(const struct opening *o)
{
    int64_t end = o->checkpoint.next_offset;

    for (size_t i = 0; o->entries != NULL && i < o->entries->count; i++) {
        const struct recovered_entry *e = &o->entries->entries[i];

        if (e->kind == JOURNAL_TRUNCATE && e->offset >= o->checkpoint.start_offset) {
            end = MIN(end, e->offset);
        }
    }
    return end;
}

/* Adds the file's batches that continue at *end, and advances *end. */
static enum err scan_deleted(struct opening *o, const struct segment_name *name, int64_t *end)
{
    char path[ENV_PATH_BYTES];
    struct segment_scan c;
    struct batch b;
    enum err e = OK;

    segment_path(o->dir, name, ".log", path);
    TRY(segment_scan_open(&c, o->env, path, 0, name->base));
    while (e == OK && (e = segment_scan_next(&c, &b)) == OK && b.header.base_offset <= *end) {
        if (!batch_is_internal(&b.header) && batch_next_offset(&b.header) > *end) {
            *end = batch_next_offset(&b.header);
            e = producers_note(o->log->producers, &b, o->now_ms);
            transactions_clear(producers_transactions(o->log->producers));
            e = e == OK ? spill_at_open(o->log, false) : e;
        }
    }
    segment_scan_close(&c);
    return e == ERR_NOMEM || e == ERR_NOSPACE ? e : OK;
}

/* The lost batches were appended before `created_ms`. The timestamp matters only for a producer whose id this cluster has not
 * allocated. It allows for clocks that were ahead, as far as that refuses no batch that a client with a correct clock is still sending. */
static void forget_below(struct opening *o, int64_t offset, int64_t created_ms)
{
    producers_clear(o->log->producers);
    producers_lose(o->log->producers,
                   (struct forgotten){.end = offset,
                                      .id_max = UNKNOWN_LOSS_ID_MAX,
                                      .timestamp_max = MIN(created_ms + AHEAD_MS_MAX,
                                                           o->now_ms - CLIENT_DELIVERY_MS),
                                      .append_ms = created_ms,
                                      .has_copies = true},
                   o->now_ms);
    log_warn("the producers of deleted records are unknown; a retry by one of them is refused",
             "dir=%s below_offset=%" PRId64, o->dir, offset);
}

enum err opening_recover_producers(struct opening *o, const struct segment_name *first,
                                   const struct segment_header *header)
{
    struct producers *p = o->log->producers;
    const enum err e = producers_restore(p, o->checkpoint.producers);
    int64_t end = e == OK ? MIN(valid_end(o), first->base) : 0;

    TRY(e == ERR_NOMEM ? e : OK);
    /* The promotion of a mirror drops the producers, and scan_deleted() would miss it. */
    const bool misses_promotion =
        end < first->base && header->mirror.mode == MIRROR_LOG_PROMOTED &&
        header->mirror_index >=
            (uint64_t)(end + (end == o->checkpoint.next_offset ? o->checkpoint.delta : 0));

    (void)producers_truncate(p, end);
    aborted_spill_drop(p, INT64_MAX); /* the remaining segments have all transactions that matter */
    transactions_clear(producers_transactions(p));
    for (size_t i = MAX(opening_names_up_to(o, end), (size_t)1) - 1; opening_name(o, i) < first;
         i++) {
        TRY(scan_deleted(o, opening_name(o, i), &end));
    }
    if (end != first->base || misses_promotion) {
        forget_below(o, first->base,
                     header->created_ms < EXPIRY_STAMP_MIN_MS ? o->now_ms
                                                              : MIN(header->created_ms, o->now_ms));
    }
    return OK;
}
