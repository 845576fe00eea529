/* storage/bypass_trial.c: now and then tries the other way of writing (journal or journal bypass), and keeps the faster one.
 *
 * WHY      The journal needs twice the bandwidth, and bypassing it needs several times the operations. Which costs more depends on
 *          the disk, the file system and the load, and a cloud volume changes its limits while it runs.
 * TRIAL    A trial spends at least one window on switching the logs, and then measures for MEASURED_WINDOWS. The journal wins a close
 *          result, because its latency is lower.
 * WHEN     While the journal is preferred, a trial starts only if a core waits at least half of its time for groups that could bypass
 *          it. Otherwise the disk is not the limit. While the bypass is preferred, a trial also starts as soon as the rate falls
 *          below the journal's measured rate.
 * COST     A close result is checked again soon. Each trial that confirms the choice makes the next pause longer, until a steady
 *          load spends about 0.5 % of its time in trials.
 */
#include "storage/bypass_trial.h"

enum {
    MEASURED_WINDOWS = 2,
    DELAYS_MAX = 10,
    PAUSE_WINDOWS_MIN = 8,
    PAUSE_WINDOWS_CLEAR = 64,
    PAUSE_WINDOWS_MAX = 1024,
    PAUSE_GROWTH = 4,
    CLOSE_PART = 8, /* rates that differ by less than 1/CLOSE_PART count as equal */
};

static void end_trial(struct bypass_trial *t)
{
    bool tried_bypass = t->prefers_bypass;
    uint64_t bypass_rate = tried_bypass ? t->trial_rate : t->rate;
    uint64_t journal_rate = tried_bypass ? t->rate : t->trial_rate;
    bool bypass_wins = bypass_rate > journal_rate + journal_rate / CLOSE_PART;
    bool is_clear = bypass_rate > journal_rate + journal_rate / CLOSE_PART * 2 ||
                    bypass_rate < journal_rate - journal_rate / CLOSE_PART;

    if (bypass_wins == tried_bypass) {
        t->trial_rate = t->rate;
        t->pause = 0;
    }
    t->prefers_bypass = bypass_wins;
    t->pause = MAX(t->pause * PAUSE_GROWTH,
                   (uint32_t)(is_clear ? PAUSE_WINDOWS_CLEAR : PAUSE_WINDOWS_MIN));
    t->pause = MIN(t->pause, (uint32_t)PAUSE_WINDOWS_MAX);
    t->step = t->delays = t->waited = t->steady = 0;
}

static void end_window(struct bypass_trial *t, uint64_t rate, bool is_switching)
{
    if (t->step <= 1 && is_switching && t->delays < DELAYS_MAX) {
        t->delays++;
        return;
    }
    if (t->step > 0) {
        t->trial_rate = t->step == 1 ? 0 : t->trial_rate + rate / MEASURED_WINDOWS;
        if (t->step++ > MEASURED_WINDOWS) {
            end_trial(t);
        }
        return;
    }
    bool bypasses = t->prefers_bypass;
    bool has_fallen = bypasses && MAX(rate, t->window_rate) < t->trial_rate;

    t->rate = (t->window_rate + rate) / 2;
    t->window_rate = rate;
    t->steady = bypasses || t->is_disk_limit ? MIN(t->steady + 1, (uint32_t)PAUSE_WINDOWS_MAX) : 0;
    t->waited = MIN(t->waited + 1, t->pause);
    if (t->steady > MEASURED_WINDOWS && (t->waited == t->pause || has_fallen)) {
        t->step = 1;
        t->delays = 0;
        t->prefers_bypass = !t->prefers_bypass;
    }
}

void bypass_trial_add(struct bypass_trial *t, struct bypass_window *w, struct bypass_sample sample,
                      uint64_t now_us)
{
    if (w->began_us != t->began_us) {
        *w = (struct bypass_window){.began_us = t->began_us};
    }
    w->waited_us += sample.waited_us;
    t->is_disk_limit = t->is_disk_limit || w->waited_us >= BYPASS_WINDOW_US / 2;
    t->bytes += sample.bytes;
    t->switching_us = sample.is_switching ? now_us : t->switching_us;
    if (now_us - t->began_us >= BYPASS_WINDOW_US) {
        end_window(t, t->bytes * US_PER_S / (now_us - t->began_us),
                   now_us - t->switching_us < BYPASS_WINDOW_US / 4);
        t->began_us = now_us;
        t->bytes = 0;
        t->is_disk_limit = false;
    }
}
