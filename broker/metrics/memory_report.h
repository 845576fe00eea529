/* broker/metrics/memory_report.h: the node's memory by kind, for metrics, `weir cluster health` and log lines. */
#pragma once

#include "base/arena.h"
#include "broker/core/core.h"

/* Zero this struct, then call memory_report_add() on every core. */
struct memory_report {
    struct memory_figures {
        size_t used_bytes, allowed_bytes;
        uint64_t refusals, evictions;
        struct memory_user largest;
    } kinds[MEMORY_KIND_COUNT];
    bool writes_lack_memory;
    size_t pinned_bytes;         /* producer state that cannot move to disk */
    size_t waiting_coordinators; /* not loaded, for lack of memory */
};

void memory_report_add(struct memory_report *r, const struct core *on);

/* What the kind may use on the node now, including any lower limit that a setting gives it. */
size_t memory_allowed_bytes(const struct core *c, enum memory_kind kind);

/* How large the metrics page may be, given the node's state. Many groups make the page large and the memory short at once. */
size_t memory_scrape_bytes_max(const struct core *c);

enum { MEMORY_PROBLEMS_MAX = MEMORY_KIND_COUNT + 2 };

/* Writes one sentence for each kind that is nearly full, and returns their number. Caches and buffers are meant to be full. */
int32_t memory_report_problems(const struct memory_report *r, const struct image *image,
                               struct arena *arena, struct bytes out[MEMORY_PROBLEMS_MAX]);
