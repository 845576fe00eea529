/* base/expiry_clock.c: the guard of the wall clock.
 *
 * HOW      It tracks the offset between the wall clock and the monotonic clock. Both advance together, so only a step of the
 *          wall clock, or a suspend, changes the offset by much. Steps are noticed when the clock is read; there is no timer.
 */
#include "base/expiry_clock.h"

#include "base/log.h"

enum { MICROS_PER_MS = 1000, MILLIS_PER_S = 1000 };

static int64_t ms_of(uint64_t us)
{
    return (int64_t)(us / MICROS_PER_MS);
}

static bool is_near(int64_t a_ms, int64_t b_ms)
{
    return MAX(a_ms, b_ms) - MIN(a_ms, b_ms) <= EXPIRY_STEP_MS;
}

static int64_t hold_ms(const struct expiry_clock *c)
{
    return c->stepped_offset_ms > c->offset_ms ? EXPIRY_FORWARD_HOLD_MS : EXPIRY_BACKWARD_HOLD_MS;
}

static void report(const struct expiry_clock *c, const char *what)
{
    if (c->logs) {
        log_warn("the wall clock has stepped", "step_s=%+" PRId64 " hold_s=%" PRId64 ": %s",
                 (c->stepped_offset_ms - c->offset_ms) / MILLIS_PER_S, hold_ms(c) / MILLIS_PER_S,
                 what);
    }
}

void expiry_clock_resume(struct expiry_clock *c, uint64_t now_us, int64_t accepted_ms)
{
    *c = (struct expiry_clock){
        .started = true, .offset_ms = accepted_ms - ms_of(now_us), .since_ms = ms_of(now_us)};
}

static void follow(struct expiry_clock *c, int64_t now_ms, int64_t offset_ms)
{
    if (is_near(offset_ms, c->offset_ms)) {
        if (c->stepped) {
            report(c, "it was set back to the earlier setting, and the step is ignored");
        }
        c->offset_ms = offset_ms;
        c->stepped = false;
    } else if (!c->stepped || !is_near(offset_ms, c->stepped_offset_ms)) {
        c->stepped = true;
        c->stepped_offset_ms = offset_ms;
        c->stepped_since_ms = now_ms;
        report(c, "expiry waits until the new time has been stable (normal after a long shutdown)");
    } else if (now_ms - c->stepped_since_ms >= hold_ms(c)) {
        report(c, "the new time has been stable, and expiry uses it from now on");
        c->offset_ms = offset_ms;
        c->since_ms = c->stepped_since_ms;
        c->stepped = false;
    }
}

struct expiry_time expiry_clock_read(struct expiry_clock *c, uint64_t now_us, int64_t wall_ms)
{
    int64_t now_ms = ms_of(now_us);

    if (!c->started) {
        expiry_clock_resume(c, now_us, wall_ms);
    }
    follow(c, now_ms, wall_ms - now_ms);
    int64_t accepted_ms = expiry_clock_accepted_ms(c, now_us);
    return (struct expiry_time){.earliest_ms = MAX(MIN(wall_ms, accepted_ms), 0),
                                .latest_ms = MAX(MAX(wall_ms, accepted_ms), 0),
                                .steady =
                                    !c->stepped && now_ms - c->since_ms >= EXPIRY_FORWARD_HOLD_MS};
}

int64_t expiry_clock_accepted_ms(const struct expiry_clock *c, uint64_t now_us)
{
    return ms_of(now_us) + c->offset_ms;
}

int64_t expiry_stamp_checked(struct expiry_time now, int64_t stamp_ms)
{
    if (now.latest_ms < EXPIRY_STAMP_MIN_MS) {
        return stamp_ms; /* the local clock is not set, so it cannot validate the stamp */
    }
    bool future = now.steady && stamp_ms > now.latest_ms + EXPIRY_STEP_MS;
    return future || stamp_ms < EXPIRY_STAMP_MIN_MS ? now.latest_ms : stamp_ms;
}

int64_t expiry_stamp_of_age(struct expiry_upgrade upgrade, int64_t age_ms)
{
    return age_ms < 0 || age_ms > upgrade.age_ms
               ? -1
               : MAX(upgrade.wall_ms - (upgrade.age_ms - age_ms), 0);
}
