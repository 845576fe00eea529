/* tests/unit/registry_api_support.h: a registry for tests of broker/registry/api/, which applies the changes of each response.
 *
 * To keep the texts readable, ' stands for " and ~ for \" in bodies and in expected responses. A real ' is written as ^.
 */
#pragma once

#include "broker/registry/api/registry_api.h"
#include "tests/harness/test.h"

#define RECORD(fields)   "{~type~:~record~,~name~:~R~,~fields~:[" fields "]}"
#define FIELD(name)      "{~name~:~" name "~,~type~:~int~}"
#define OPTIONAL(name)   "{~name~:~" name "~,~type~:~int~,~default~:0}"
#define SCHEMA(text)     "{'schema':'" text "'}"
#define WITH(text, more) "{'schema':'" text "'," more "}"
#define ADDRESS          "{~type~:~record~,~name~:~Address~,~fields~:[" FIELD("zip") "]}"
#define USES_ADDRESS     RECORD("{~name~:~a~,~type~:~Address~}")
#define TO(subject, version) \
    "'references':[{'name':'Address','subject':'" subject "','version':" version "}]"

struct fixture {
    struct arena *arena;
    const struct schema_store *store;
    struct registry_api_request request; /* the limits and rights of every call */
    struct registry_api_response response;
    enum registry_place place; /* where the last call was answered */
    const char *body;          /* body of the last response, in the notation above */
};

static inline struct fixture *fixture_new(struct arena *arena)
{
    struct fixture *f = ARENA_NEW(arena, struct fixture);

    CHECK(f != NULL);
    f->arena = arena;
    registry_api_response_init(&f->response);
    return f;
}

static inline void fixture_free(struct fixture *f)
{
    registry_api_response_deinit(&f->response);
    schema_store_unref(f->store);
}

static inline const char *text_of(struct bytes text)
{
    CHECK(text.at != NULL);
    return (const char *)text.at;
}

#define TEXT(f, ...) text_of(arena_format((f)->arena, __VA_ARGS__))

static inline struct bytes expanded(struct arena *arena, const char *text)
{
    uint8_t *to = arena_alloc(arena, 2 * strlen(text));
    size_t len = 0;

    CHECK(to != NULL);
    for (; *text != '\0'; text++) {
        if (*text == '~') {
            to[len++] = '\\';
        }
        to[len++] = *text == '~' || *text == '\'' ? '"' : *text == '^' ? '\'' : (uint8_t)*text;
    }
    return (struct bytes){to, len};
}

static inline const char *abbreviated(struct arena *arena, struct bytes text)
{
    uint8_t *to = arena_alloc(arena, text.len + 1);

    CHECK(to != NULL);
    for (size_t i = 0, len = 0; i < text.len; i++) {
        bool is_escaped = text.at[i] == '\\' && i + 1 < text.len && text.at[i + 1] == '"';

        to[len++] = is_escaped           ? '~'
                    : text.at[i] == '"'  ? '\''
                    : text.at[i] == '\'' ? '^'
                                         : text.at[i];
        i += is_escaped;
    }
    return (const char *)to;
}

/* Does an error end as err_cause() does, with "file.c:12)"? */
static inline bool has_source_location(const char *body)
{
    return strstr(body, ")'}") != NULL && strstr(body, ".c:") != NULL;
}

/* `line` is "METHOD TARGET". */
static inline struct registry_api_request request_of(struct fixture *f, const char *line,
                                                     const char *body)
{
    struct registry_api_request r = f->request;
    const char *space = strchr(line, ' ');

    CHECK(space != NULL);
    r.method = bytes_slice(bytes_of(line), 0, (size_t)(space - line));
    r.target = bytes_of(space + 1);
    r.body = expanded(f->arena, body);
    return r;
}

/* Runs a request in each place that it asks for, and returns its error code or 0. */
static inline int32_t call(struct fixture *f, const char *line, const char *body)
{
    struct registry_api_request r = request_of(f, line, body);

    registry_api_run(f->store, &r, &f->response);
    while (f->response.place > r.place) {
        CHECK(f->response.change_count == 0 && f->response.body.len == 0);
        r.place = f->response.place;
        registry_api_run(f->store, &r, &f->response);
    }
    CHECK(f->response.change_count == 0 ||
          (r.place == REGISTRY_ON_CONTROLLER && f->response.error_code == 0 &&
           f->response.summary.len > 0));

    const struct schema_store *old = schema_store_ref(f->store);

    for (int32_t i = 0; i < f->response.change_count; i++) {
        CHECK(schema_store_apply(&f->store, &f->response.changes[i]));
    }
    schema_store_unref(old);
    f->place = r.place;
    f->body = abbreviated(f->arena, buf_view(&f->response.body));
    CHECK_SAYS(f->response.error_code == 0 || !has_source_location(f->body), "%.1000s", f->body);
    return f->response.error_code;
}

static inline bool answers(struct fixture *f, const char *line, const char *body, int32_t code,
                           const char *part)
{
    return call(f, line, body) == code && strstr(f->body, part) != NULL;
}

/* The request fails with `code`, or succeeds, and its response contains `part`. */
#define FAILS(f, line, text, code, part) \
    CHECK_SAYS(answers((f), (line), (text), (code), (part)), "got %.1000s", (f)->body)
#define GIVES(f, line, text, part) FAILS(f, line, text, 0, part)
#define DOES(f, line, text)        FAILS(f, line, text, 0, "")
/* The whole response to a GET. */
#define READS(f, target, whole) (DOES(f, "GET " target, ""), CHECK_STR_EQ((f)->body, (whole)))
