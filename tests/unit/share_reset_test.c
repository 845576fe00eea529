/* tests/unit/share_reset_test.c: the preview of a reset never counts too few jobs, for every state of a short log. */
#include "tools/admin/share_reset.h"

#include "tests/harness/test.h"

enum job { FINISHED, LISTED, READY, SCHEDULED, JOB_STATES };
enum { END = 6, LOGS = 1 << (2 * END) };

static void check_reset(int log, int64_t to, bool purges)
{
    struct describe_share_group_offsets_response_record_range listed[END];
    struct describe_share_group_offsets_response_partition state = {.start_offset = END,
                                                                    .weir_records.at = listed};
    int64_t again = 0, skipped = 0;

    for (int64_t at = 0; at < END; at++, log /= JOB_STATES) {
        const enum job job = (enum job)(log % JOB_STATES);

        state.start_offset = job == FINISHED ? state.start_offset : MIN(state.start_offset, at);
        state.lag += job == LISTED || job == READY;
        state.weir_scheduled += job == SCHEDULED;
        listed[state.weir_records.len].first_offset = listed[state.weir_records.len].last_offset =
            at;
        state.weir_records.len += job == LISTED;
        again += job == FINISHED && at >= to;
        skipped += job != FINISHED && at < to && (purges || job != SCHEDULED);
    }
    const struct share_reset_effect e = share_reset_effect_of(&state, to, END, purges);

    CHECK(e.again >= again && e.skipped >= skipped);
    CHECK(!e.is_exact || (e.again == again && e.skipped == skipped));
    CHECK(e.is_exact || (to > state.start_offset && to < END &&
                         state.lag + state.weir_scheduled > state.weir_records.len));
    state.lag = -1;
    CHECK_EQ(share_reset_effect_of(&state, to, END, purges).again, -1);
}

TEST(the_preview_of_a_reset_is_exact_or_an_upper_bound)
{
    for (int log = 0; log < LOGS; log++) {
        for (int64_t to = 0; to <= END; to++) {
            check_reset(log, to, false);
        }
        check_reset(log, END, true);
    }
}
