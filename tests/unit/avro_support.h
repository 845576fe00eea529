/* tests/unit/avro_support.h: helpers for the Avro tests. Their JSON texts have ' in place of ". */
#pragma once

#include "protocol/registry/avro/avro.h"
#include "tests/harness/test.h"

#define RECORD(name, fields) "{'type':'record','name':'" name "','fields':[" fields "]}"
#define ENUM(name, symbols)  "{'type':'enum','name':'" name "','symbols':[" symbols "]}"
#define FIXED(name, size)    "{'type':'fixed','name':'" name "','size':" #size "}"
#define ARRAY(type)          "{'type':'array','items':" type "}"
#define MAP(type)            "{'type':'map','values':" type "}"
#define FIELD(name, type)    "{'name':'" name "','type':" type "}"
/* A record R with one field f. More attributes of the field may follow the type. */
#define WITH_FIELD(type) RECORD("R", FIELD("f", type))

enum { TEXT_BYTES_MAX = 16 << 20 };

static inline const char *terminated(struct arena *arena, struct bytes text)
{
    char *copy = arena_alloc(arena, text.len + 1);

    CHECK(copy != NULL);
    CHECK_OK(bytes_to_cstr(text, copy, text.len + 1));
    return copy;
}

static inline const char *json_of(struct arena *arena, const char *text)
{
    size_t len = strlen(text);
    char *copy = arena_alloc(arena, len + 1);

    CHECK(copy != NULL);
    for (size_t i = 0; i < len; i++) {
        copy[i] = text[i] == '\'' ? '"' : text[i];
    }
    return copy;
}

/* Returns the buffer's content and frees the buffer. */
static inline const char *finish(struct arena *arena, struct buf *b)
{
    const char *text = terminated(arena, buf_view(b));

    buf_deinit(b);
    return text;
}

static inline const char *nested(struct arena *arena, const char *before, const char *middle,
                                 const char *after, int count)
{
    struct buf b;

    buf_init(&b, TEXT_BYTES_MAX);
    for (int i = -count; i <= count; i++) {
        CHECK_OK(buf_add(&b, bytes_of(i < 0 ? before : i == 0 ? middle : after)));
    }
    return finish(arena, &b);
}

/* Joins copies of `pattern` with commas. In copy i, from 1 on, each # becomes i, each < becomes i - 1, and each > becomes i + 1. */
static inline const char *series(struct arena *arena, const char *before, const char *pattern,
                                 int count, const char *after)
{
    struct buf b;

    buf_init(&b, TEXT_BYTES_MAX);
    CHECK_OK(buf_add(&b, bytes_of(before)));
    for (int i = 1; i <= count; i++) {
        CHECK_OK(i > 1 ? buf_add_u8(&b, ',') : OK);
        for (const char *c = pattern; *c != '\0'; c++) {
            CHECK_OK(*c == '#' || *c == '<' || *c == '>'
                         ? buf_add_format(&b, "%d", i - (*c == '<') + (*c == '>'))
                         : buf_add_u8(&b, (uint8_t)*c));
        }
    }
    CHECK_OK(buf_add(&b, bytes_of(after)));
    return finish(arena, &b);
}

static inline enum err try_parse(struct arena *arena, const char *text, struct schema_source source,
                                 const struct schema **out)
{
    source.text = bytes_of(json_of(arena, text));
    return avro_format.parse(arena, &source, out);
}

static inline const struct schema *parse_with(struct arena *arena, const char *text,
                                              struct schema_source source)
{
    const struct schema *s = NULL;

    CHECK_SAYS(try_parse(arena, text, source, &s) == OK, "%.200s: %s", text, err_reason());
    return s;
}

static inline const struct schema *parse(struct arena *arena, const char *text)
{
    return parse_with(arena, text, (struct schema_source){0});
}

/* An arena with exactly `room` free bytes, a multiple of 16. It cannot grow. */
static inline void init_small_arena(struct arena *a, size_t room)
{
    enum { BLOCK_BYTES = 1 << 14 };

    CHECK(room <= BLOCK_BYTES);
    arena_init(a, BLOCK_BYTES);
    CHECK(arena_alloc(a, BLOCK_BYTES) != NULL);
    a->at -= room;
}

static inline void check_refusal(enum err got, enum err want, const char *reason)
{
    CHECK_SAYS(got == want && strstr(err_reason(), reason) != NULL, "want %s \"%s\", got %s \"%s\"",
               err_name(want), reason, err_name(got), got == OK ? "" : err_reason());
}
