/* tools/records/json_source.h: the text of the parts of a JSON document, as it was written.
 *
 * The JSON library says whether a text is JSON and what the strings in it are; its numbers are doubles and 64-bit
 * integers, so 0.10 and 18446744073709551615 do not come out as they went in. What is passed on is taken from here.
 */
#pragma once

#include "base/arena.h"

/* The values of one array or object, in their order. */
struct json_source {
    struct bytes rest;
};

/* `container`: an array or object that the JSON library has read without an error; borrowed. */
struct json_source json_source_of(struct bytes container);
/* The text of the next value, without space around it. There must be one. */
struct bytes json_source_next(struct json_source *s);

/* A copy without the space between its parts. Null: the arena is exhausted. */
struct bytes json_source_compact(struct arena *arena, struct bytes value);
