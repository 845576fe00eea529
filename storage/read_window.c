/* storage/read_window.c: congestion control for a disk, by the delay of writes.
 *
 * MODEL    On a saturated disk, a window of W bytes makes each read take some time R, and writes wait in the same queue. Changing the
 *          window by W * d / R changes that wait by d. On a disk with spare bandwidth, writes do not wait, and the window keeps growing.
 * START    Those steps are small, and writes may be rare. So at first the window doubles with each write of the usual duration, and
 *          with each job whose reads met no queue. That begins again when most writes have been as fast as usual for a while.
 * NOISE    A queue delays every write, but one or two slow writes may have any cause. So they remove at
 *          most the part of the window that the reads themselves spend in a queue, which costs no throughput.
 * CPU      The durations include a thread's wait for a CPU, which a smaller window hardly shortens. A queue at the disk would delay
 *          every read too. So during the start, a slow write is ignored if some read met no queue, unless all writes stay slow.
 * USUAL    The usual duration of a write is measured while no job runs. Writes that stay slow with the smallest window count as
 *          usual too, because reads are not their cause. So readers never starve.
 */
#include "storage/read_window.h"

#include "base/sort.h"

#include <stdlib.h>

enum {
    WINDOW_BYTES_FIRST = 1 << 20,
    WINDOW_BYTES_MAX = READ_DEPTH_MAX * READ_PIECE_BYTES_MAX,
    /* Number of reads into which the window is divided. Many small reads keep the disk's queue even. A few large
     * reads finish their jobs sooner, so that the window can grow. */
    PIECES = 8,
    STARTING_PIECES = 4,
    BLOCK_BYTES = 4096,
    STRAY_DELAYS_MAX = 2,
    IGNORED_DELAYS_MAX = 16,
    WAITS_PER_WRITE = 3, /* a write and its sync can pass through the queue several times */
    CALM_MAX = 16,
    CALM_LOSS = 2,
    DECISION_US = 20 * 1000,
    DELAY_US_MIN = 200, /* a shorter delay cannot be told from the scheduling of threads */
    /* The disk counts as busy for BUSY_GAPS times the gap between the last two writes, within these limits. */
    BUSY_GAPS = 3,
    BUSY_US_MIN = 200 * 1000,
    BUSY_US_MAX = 3 * 1000 * 1000,
};

static const double growth_max = 2, cut_factor = 0.5, gain = 0.5;

void read_window_init(struct read_window *w)
{
    *w = (struct read_window){.bytes = WINDOW_BYTES_FIRST, .is_starting = true};
}

static void scale(struct read_window *w, double factor)
{
    w->bytes = (size_t)MIN(MAX((double)w->bytes * factor, (double)READ_PIECE_BYTES_MIN),
                           (double)WINDOW_BYTES_MAX);
}

/* ---- reads ---- */

size_t read_window_take(struct read_window *w, uint64_t now_us)
{
    size_t piece = READ_PIECE_BYTES_MAX;

    if (w->depth == READ_DEPTH_MAX) {
        return 0;
    }
    if (now_us < w->busy_until_us) {
        size_t room = w->bytes - MIN(w->used_bytes, w->bytes);
        size_t part = w->bytes / (w->is_starting ? STARTING_PIECES : PIECES);
        size_t wanted = MIN(MAX(part, (size_t)READ_PIECE_BYTES_MIN), piece);

        piece = MIN(wanted, room) / BLOCK_BYTES * BLOCK_BYTES;
        w->was_limiting = w->was_limiting || piece < READ_PIECE_BYTES_MAX;
        if (piece < wanted / 2) {
            return 0;
        }
    }
    w->used_bytes += piece;
    w->depth++;
    return piece;
}

static bool is_unqueued(const struct read_window *w, uint64_t read_us)
{
    return read_us <= w->read_us_min + w->read_us_min / 2;
}

static void note_times(struct read_window *w, struct read_times times)
{
    w->read_us = w->read_us == 0 ? times.longest_us : (w->read_us + times.longest_us) / 2;
    w->read_us_min =
        w->read_us_min == 0 ? times.shortest_us : MIN(w->read_us_min, times.shortest_us);
    w->was_unqueued = w->was_unqueued || is_unqueued(w, times.shortest_us);
    if (w->is_starting && w->was_limiting && w->delays == 0 && is_unqueued(w, times.longest_us)) {
        scale(w, growth_max);
        w->was_limiting = false;
    }
}

void read_window_return(struct read_window *w, size_t piece_bytes, struct read_times times,
                        uint64_t now_us)
{
    ASSERT(w->depth > 0 && w->used_bytes >= piece_bytes);
    if (times.shortest_us > 0) {
        note_times(w, times);
    }
    w->overfull_us = w->used_bytes > w->bytes ? now_us : w->overfull_us;
    w->job_ended_us = now_us;
    w->used_bytes -= piece_bytes;
    w->depth--;
}

/* ---- writes ---- */

static void add_usual(struct read_window *w, uint64_t took_us)
{
    w->usual_us[w->usual_count++ % READ_WINDOW_SAMPLES] = took_us;
}

/* Returns the usual duration of a write, or 0 if unknown. This is about the 90th percentile, which includes normal
 * variation but not rare stalls. */
static uint64_t usual_us(const struct read_window *w)
{
    size_t count = (size_t)MIN(w->usual_count, (uint64_t)READ_WINDOW_SAMPLES);
    uint64_t sorted[READ_WINDOW_SAMPLES];

    memcpy(sorted, w->usual_us, sizeof(sorted));
    qsort(sorted, count, sizeof(sorted[0]), sort_compare_u64);
    return count == 0 ? 0 : sorted[(count - 1) * 7 / 8];
}

/* How far a delayed write may shrink the window. */
static double least_factor(const struct read_window *w, uint64_t delay_us)
{
    if (w->read_us == 0) { /* reads through the page cache and steps of compaction are not timed */
        return w->delays > 1 ? cut_factor : 1;
    }
    const double unqueued = (double)w->read_us_min / (double)w->read_us;

    if (w->delays > STRAY_DELAYS_MAX) {
        return unqueued * cut_factor;
    }
    return delay_us > WAITS_PER_WRITE * (w->read_us - w->read_us_min) ? 1 : unqueued;
}

static void decide(struct read_window *w, uint64_t write_us)
{
    const uint64_t usual = usual_us(w), allowed_us = usual + MAX(usual / 3, (uint64_t)DELAY_US_MIN);
    const double read_us = (double)(w->read_us != 0 ? w->read_us : MAX(write_us, allowed_us));
    const double change = ((double)allowed_us - (double)write_us) / read_us;
    const bool is_delayed = write_us > allowed_us;

    if (is_delayed && w->is_starting && w->was_unqueued && w->ignored < IGNORED_DELAYS_MAX) {
        w->ignored++;
        return;
    }
    w->ignored = is_delayed ? w->ignored : 0;
    if (w->bytes == READ_PIECE_BYTES_MIN || write_us < usual / 4) {
        add_usual(w, write_us);
    }
    w->delays = is_delayed ? w->delays + 1 : 0;
    w->calm = write_us <= usual ? w->calm + 1 : w->calm - MIN(w->calm, (uint32_t)CALM_LOSS);
    w->calm = w->delays > STRAY_DELAYS_MAX ? 0 : MIN(w->calm, (uint32_t)CALM_MAX);
    w->is_starting = (w->is_starting || w->calm == CALM_MAX) && w->delays <= STRAY_DELAYS_MAX;
    if (is_delayed) {
        const double factor = MAX(1 + change, least_factor(w, write_us - allowed_us));

        scale(w, factor);
        w->is_starting =
            w->is_starting && factor > cut_factor; /* doubling again would refill the queue */
    } else if (w->was_limiting) {
        scale(w, w->is_starting && write_us <= usual ? growth_max
                                                     : MIN(1 + gain * change, growth_max));
    }
    w->was_limiting = false;
}

void read_window_note_write(struct read_window *w, uint64_t took_us, uint64_t now_us)
{
    now_us = MAX(now_us, w->written_us); /* another core may have read the clock later */

    const uint64_t began_us = now_us - MIN(took_us, now_us);
    const uint64_t busy_us = BUSY_GAPS * (now_us - w->written_us);

    w->busy_until_us = now_us + MIN(MAX(busy_us, (uint64_t)BUSY_US_MIN), (uint64_t)BUSY_US_MAX);
    w->written_us = now_us;
    if (w->depth == 0 && w->job_ended_us <= began_us) {
        add_usual(w, took_us);
        return;
    }
    if (w->used_bytes > w->bytes || w->overfull_us > began_us) {
        return; /* this write tells nothing about the current window */
    }
    w->write_us_sum += took_us;
    w->write_count++;
    if (now_us - w->decided_us >= MAX(w->read_us, (uint64_t)DECISION_US)) {
        decide(w, w->write_us_sum / w->write_count);
        w->decided_us = now_us;
        w->was_unqueued = false;
        w->write_us_sum = w->write_count = 0;
    }
}
