/* protocol/registry/avro/avro_names.h: lists of names with a sorted index, and the parts of a full name. */
#pragma once

#include "base/arena.h"

/* Users choose the names, so the index is sorted, not hashed. All zero is an empty list. */
struct avro_names {
    int32_t count;
    struct bytes *list; /* in the schema's order */
    /* points into `list`; in the order of Java's strings, then by position */
    const struct bytes **sorted;
};

/* Allocates `count` names. The caller fills `list`, then calls avro_names_sort(). Can fail with ERR_NOMEM. */
enum err avro_names_init(struct avro_names *n, struct arena *arena, int32_t count);
void avro_names_sort(struct avro_names *n);
/* The first index in `sorted` whose name is not less than `name`; `count` if there is none. */
int32_t avro_names_lower_bound(const struct avro_names *n, struct bytes name);
/* The first position of `name` in `list`, or -1. */
int32_t avro_names_find(const struct avro_names *n, struct bytes name);
/* A name that occurs more than once, or null. */
struct bytes avro_names_duplicate(const struct avro_names *n);

/* What follows the last dot, or all of the name. */
struct bytes avro_short_name(struct bytes full_name);
/* What precedes the last dot; empty if there is no dot. */
struct bytes avro_namespace(struct bytes full_name);
