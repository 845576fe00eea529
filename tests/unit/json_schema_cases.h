/* tests/unit/json_schema_cases.h: what the tests of JSON Schema share. Their texts have ' in place of ". */
#pragma once

#include "base/mem.h"
#include "protocol/registry/json_schema/json_schema.h"
#include "tests/harness/test.h"

#include <sys/resource.h>

#define D4    "'$schema':'http://json-schema.org/draft-04/schema#',"
#define D6    "'$schema':'https://json-schema.org/draft-06/schema',"
#define D2019 "'$schema':'https://json-schema.org/draft/2019-09/schema',"
#define D2020 "'$schema':'https://json-schema.org/draft/2020-12/schema#',"

static inline struct bytes json_of(struct arena *arena, const char *text)
{
    size_t len = strlen(text);
    uint8_t *copy = arena_alloc(arena, len);

    CHECK(copy != NULL);
    for (size_t i = 0; i < len; i++) {
        copy[i] = text[i] == '\'' ? '"' : (uint8_t)text[i];
    }
    return (struct bytes){copy, len};
}

static inline const struct schema *schema_from(struct arena *arena, struct schema_source source)
{
    const struct schema *s = NULL;

    CHECK_SAYS(json_schema_format.parse(arena, &source, &s) == OK, "%.*s: %s",
               BYTES_ARG(bytes_slice(source.text, 0, 200)), err_reason());
    return s;
}

static inline const struct schema *schema_of(struct arena *arena, const char *text)
{
    return schema_from(arena, (struct schema_source){.text = json_of(arena, text)});
}

/* `before`, then `count` times `each`, then `after`. In `each`, @ stands for the number of the repetition and ^ for the next. */
static inline const char *repeated(struct arena *arena, const char *before, const char *each,
                                   int count, const char *after)
{
    struct buf text;

    buf_init(&text, SCHEMA_TEXT_BYTES_MAX * 2);
    CHECK_OK(buf_add(&text, bytes_of(before)));
    for (int i = 0; i < count; i++) {
        for (const char *c = each; *c != '\0'; c++) {
            CHECK(OK == (*c == '@' || *c == '^' ? buf_add_format(&text, "%d", i + (*c == '^'))
                                                : buf_add_u8(&text, (uint8_t)*c)));
        }
    }
    CHECK_OK(buf_add(&text, (struct bytes){(const uint8_t *)after, strlen(after) + 1}));
    struct bytes copy = arena_copy(arena, buf_view(&text));
    buf_deinit(&text);
    CHECK(copy.at != NULL);
    return (const char *)copy.at;
}

/* For the rest of the test, the stack is as small as that of a helper thread with sanitizers. */
static inline void limit_stack(void)
{
    struct rlimit limit;

    CHECK(getrlimit(RLIMIT_STACK, &limit) == 0);
    limit.rlim_cur = 1 << 20;
    CHECK(setrlimit(RLIMIT_STACK, &limit) == 0);
}

static inline void check_failure(enum err got, enum err expected, const char *reason)
{
    CHECK_SAYS(got == expected && strstr(err_reason(), reason) != NULL, "%s (%s) is not %s (%s)",
               err_name(got), got == OK ? "" : err_reason(), err_name(expected), reason);
}

/* Runs `work` in arenas of growing size, and then with each allocation failing in turn. It must give ERR_NOMEM or succeed. */
static inline void check_without_memory(enum err (*work)(struct arena *, const void *),
                                        const void *context)
{
    enum { BYTES_MAX = 1 << 20 };
    enum err e = ERR_NOMEM;
    struct arena small;

    for (size_t bytes = 0; e == ERR_NOMEM && bytes < BYTES_MAX; bytes += 16) {
        arena_init(&small, bytes);
        e = work(&small, context);
        arena_deinit(&small);
    }
    CHECK_OK(e);
    for (uint64_t n = 1, left = 0; left == 0; n++) {
        arena_init(&small, BYTES_MAX);
        (void)mem_fail_nth(n);
        e = work(&small, context);
        left = mem_fail_nth(0);
        arena_deinit(&small);
        CHECK_SAYS(e == OK || (e == ERR_NOMEM && left == 0), "allocation %" PRIu64 ": %s", n,
                   err_reason());
    }
}
