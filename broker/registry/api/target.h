/* broker/registry/api/target.h: the path and the query of a request. */
#pragma once

#include "base/arena.h"

enum { REST_SEGMENTS_MAX = 8 };

/* Texts point into the request, or into the arena if they had to be decoded. */
struct rest_target {
    struct bytes segments[REST_SEGMENTS_MAX]; /* decoded; empty ones are left out */
    int32_t segment_count;
    struct bytes query; /* still encoded */
    struct arena *arena;
};

/* The path is split before it is decoded, so %2F is part of a name. ERR_MALFORMED for an invalid escape, ERR_NOT_FOUND for too
 * many segments, ERR_NOMEM. */
enum err rest_target_parse(struct arena *arena, struct bytes text, struct rest_target *out);

/* Returns the next value of the parameter `name` in `query`, decoded, and moves `query` past it. Null if there is none. */
struct bytes rest_target_next(const struct rest_target *t, struct bytes *query, const char *name);
/* The first value of the parameter, decoded; null if there is none. */
struct bytes rest_target_parameter(const struct rest_target *t, const char *name);
/* Is the value "true", in any case? */
bool rest_target_flag(const struct rest_target *t, const char *name);
