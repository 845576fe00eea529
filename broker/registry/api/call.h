/* broker/registry/api/call.h: one request while it is being answered.
 *
 * In this folder, a function that takes a call and returns bool returns false if the call has ended: it was refused, or it must run
 * in a later place. The caller then returns too. A function whose bool means something else says so. Only the first error is reported.
 */
#pragma once

#include "base/json/json_out.h"
#include "base/json/json_tree.h"
#include "broker/registry/api/registry_api.h"
#include "broker/registry/api/target.h"

/* Confluent's codes. The HTTP status is the first three digits. */
enum rest_error {
    REST_BAD_REQUEST = 400,
    REST_NO_ROUTE = 404,
    REST_WRONG_METHOD = 405,
    REST_INCOMPATIBLE = 409,
    REST_TARGET_TOO_LONG = 414,
    REST_NO_BODY = 422,
    REST_FORBIDDEN = 40301,
    REST_NO_SUBJECT = 40401,
    REST_NO_VERSION = 40402,
    REST_NO_SCHEMA = 40403,
    REST_SUBJECT_DELETED = 40404,
    REST_SUBJECT_NOT_DELETED = 40405,
    REST_VERSION_DELETED = 40406,
    REST_VERSION_NOT_DELETED = 40407,
    REST_NO_CONFIG = 40408,
    REST_NO_MODE = 40409,
    REST_INVALID_SCHEMA = 42201,
    REST_INVALID_VERSION = 42202,
    REST_INVALID_LEVEL = 42203,
    REST_INVALID_MODE = 42204,
    REST_NOT_PERMITTED = 42205,
    REST_REFERENCED = 42206,
    REST_INVALID_SUBJECT = 42208,
    REST_TOO_LARGE = 42209,
    REST_INVALID_RULES = 42210,
    REST_CONTEXT_NOT_EMPTY = 42211,
    REST_INTERNAL = 50001,
};

enum {
    REST_LATEST = -1,                  /* the version number that means "latest" */
    REST_SUBJECT_VERSIONS_MAX = 10000, /* so that deleting a subject is one metadata change */
    REST_SCRATCH_BYTES_MAX = 256 << 20,
};

struct rest_call {
    const struct schema_store *store;
    const struct registry_api_request *request;
    struct registry_api_response *response;
    struct arena *scratch; /* freed when the call returns */
    struct json_out out;   /* the response's body */

    struct rest_target target;
    /* The context in a path /contexts/NAME/..., as a prefix for subjects. Null for other paths. */
    struct bytes path_context;
    struct bytes subject;  /* the path's subject with its context; empty if there is none */
    struct bytes alias;    /* the path's own subject, if that is an alias of `subject` */
    struct bytes argument; /* the version, id or GUID of the path; null if there is none */

    int64_t steps;           /* see rest_spend() */
    int64_t schema_work;     /* bytes parsed, plus the steps of linking and comparing */
    int32_t change_capacity; /* of response->changes */
    bool is_copied;          /* the request runs as in IMPORT mode, whatever the mode is */
    bool has_ended;
};

/* Ends the call unless it runs in `place` or later. */
bool rest_needs(struct rest_call *x, enum registry_place place);
/* Counts work, in steps of about one look-up in the store. Too much of it moves the call from the event loop to a job. */
bool rest_spend(struct rest_call *x, int64_t steps);
bool rest_spend_bytes(struct rest_call *x, size_t bytes);

/* rest_reject() and rest_refuse() end the call with an error, and return false. Use rest_reject() if the request alone is at fault. Use rest_refuse() if the
 * reason is in the store, so that only a current store gives that answer. */
bool rest_reject(struct rest_call *x, enum rest_error code, const char *format, ...)
    PRINTF_LIKE(3, 4);
bool rest_refuse(struct rest_call *x, enum rest_error code, const char *format, ...)
    PRINTF_LIKE(3, 4);
bool rest_out_of_memory(struct rest_call *x);
/* Initializes a short-lived arena that may take the memory that x->scratch has left. */
void rest_arena_init(const struct rest_call *x, struct arena *arena);
/* Frees such an arena. If it was exhausted, the call fails for lack of memory. */
void rest_arena_deinit(const struct rest_call *x, struct arena *arena);
/* True for OK. Otherwise rejects the call with err_reason(): with `code` for invalid input, or as too large or out of memory. */
bool rest_check(struct rest_call *x, enum err e, enum rest_error code);

/* The body, which must be a JSON object. */
bool rest_read_body(struct rest_call *x, const struct json_node **out);
/* Read one member of an object, converting other scalars. If the member is missing or null, a string becomes null and a number keeps its value. */
bool rest_read_string(struct rest_call *x, const struct json_node *object, const char *name,
                      struct bytes *out);
bool rest_read_int(struct rest_call *x, const struct json_node *object, const char *name,
                   int32_t *out);

/* The parameters `offset` and `limit` of a list. */
struct rest_page {
    int64_t skip, left;
};

/* Reads `offset` and `limit`, and opens the response's array. */
bool rest_page_begin(struct rest_call *x, struct rest_page *page);
/* Closes the array. */
bool rest_page_end(struct rest_call *x);
/* Counts an item. True if it is on the page; the caller then prints it. */
bool rest_page_takes(struct rest_call *x, struct rest_page *page);
/* True if more items are wanted. Spends one step. */
bool rest_page_is_open(struct rest_call *x, const struct rest_page *page);

/* Adds a change. Texts that are not the store's must be in the response's arena: see rest_keep(). */
bool rest_change(struct rest_call *x, struct schema_change change);
struct bytes rest_keep(struct rest_call *x, struct bytes text);
/* Refuses the call if the store has no room for about `bytes` more. */
bool rest_has_room(struct rest_call *x, size_t bytes);
/* Sets a setting, or removes it if `value` is null. Adds no change if it has that value already. */
bool rest_change_setting(struct rest_call *x, enum schema_setting_kind kind, struct bytes scope,
                         struct bytes value);
