/* broker/telemetry/telemetry_snapshot.h: copies of client instances, for readers on other cores. */
#pragma once

#include "broker/telemetry/telemetry_core.h"

struct telemetry_copy {
    struct telemetry_copy *next;
    struct telemetry_identity identity;
    int64_t figures[FIGURE_COUNT];
    uint64_t age_us; /* time since the client's last push */
    bool is_closed;
    struct bytes points; /* for client_point_next(); empty unless they were requested */
    int32_t point_count, dropped_count;
    enum push_problem problem;
};

/* A list of copies in an arena. Zero-initialize it and set `arena`. */
struct telemetry_snapshot {
    struct arena *arena;
    struct telemetry_copy *first, *last;
    int32_t count;
};

/* Appends a copy of the instance. Call it on the instance's core. Does nothing if the arena is exhausted. */
void telemetry_snapshot_add(struct telemetry_snapshot *s, const struct telemetry_client *client,
                            bool with_points);
