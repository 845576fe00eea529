/* tools/records/json_source.h: extracts the original source text of values in a JSON document.
 *
 * The JSON library validates documents and decodes strings, but it stores numbers as doubles and 64-bit integers, so 0.10 and
 * 18446744073709551615 would change. Values that must be passed on unchanged are taken from the source text instead.
 */
#pragma once

#include "base/arena.h"

/* An iterator over the values of one array or object. */
struct json_source {
    struct bytes rest;
};

/* `container` is the text of an array or object that the JSON library has validated. It is borrowed. */
struct json_source json_source_of(struct bytes container);
/* Returns the text of the next value, without surrounding whitespace. There must be one. */
struct bytes json_source_next(struct json_source *s);

/* Copies a value without the whitespace between its tokens. Returns null if the arena is exhausted. */
struct bytes json_source_compact(struct arena *arena, struct bytes value);
