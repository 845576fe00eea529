/* broker/security/audit_json.h: the JSON text of audit records.
 *
 * The text is valid UTF-8 and valid JSON, whatever a client sent. The caller starts a record with audit_json_begin(). The other
 * functions append JSON members. The caller closes the object with json_out_close().
 */
#pragma once

#include "base/json/json_out.h"
#include "broker/security/audit.h"

enum {
    /* Longer strings are truncated. The limits apply after escaping; Kafka's strings have at most 32 KiB before that. */
    AUDIT_EVENT_TEXT_BYTES_MAX = 1 << 10,
    AUDIT_MESSAGE_TEXT_BYTES_MAX = 40 << 10,
    AUDIT_PART_BYTES =
        128 << 10, /* a large change is split: a new record begins after this many bytes */
    AUDIT_RECORD_BYTES_MAX =
        896 << 10,                     /* room for one part, plus the strings around its elements */
    AUDIT_REQUEST_BYTES_MAX = 8 << 20, /* limit for the JSON text of one request */
    AUDIT_NESTING_MAX = 8,
};

/* The path to the array element at which the next part begins. All zero means the start of the request. */
struct audit_position {
    int depth;
    struct {
        const struct field_info *array;
        int32_t index;
    } path[AUDIT_NESTING_MAX];
};

struct audit_json {
    struct buf text;
    struct json_out out; /* writes to `text`; after an error the text is incomplete */
    bool truncated;
};

/* An iterator over the records (parts) of one change. */
struct audit_parts {
    const struct request *rq;
    int64_t time_ms;
    struct uuid id;
    struct audit_position at;
    int count; /* written so far */
    bool is_complete;
};

/* The struct must not be moved afterwards. Free it with buf_deinit(&j->text). */
void audit_json_init(struct audit_json *j, size_t bytes_max);
/* Empties the text. */
void audit_json_reset(struct audit_json *j);
/* Replaces the text with the beginning of a record. */
void audit_json_begin(struct audit_json *j, const char *event, int64_t time_ms, int32_t node);
/* Adds a string member, unless `text` is null. */
void audit_json_text(struct audit_json *j, const char *name, struct bytes text);
/* Adds the fields of the event, except its kind. */
void audit_json_event(struct audit_json *j, const struct audit_event *event);

/* Adds the members "request" and "response", with Kafka's field names. It omits binary fields, which hold keys and salted passwords.
 * It also omits error messages, which may quote a value, and the values of password settings and unknown settings.
 * A large request is split into parts. This function writes the part that begins at *at, advances *at, and returns true if another
 * part follows. A part has the same structure as the whole, without the array elements of other parts. */
bool audit_json_exchange(struct audit_json *j, const struct request *rq, const struct api_info *api,
                         struct audit_position *at);
/* Returns an iterator over the audit records of the request. `c` is the calling core, which need not be the request's core. */
struct audit_parts audit_parts_of(const struct core *c, const struct request *rq);
/* Replaces the text with the next complete record. Returns false if no record is left. */
bool audit_json_next_part(struct audit_json *j, struct audit_parts *parts);
/* Returns true if the request's JSON text is within the limits, so that nothing would be truncated. Returns false if out of memory. */
bool audit_json_fits(const struct request *rq, const struct api_info *api);
/* True if the request was a dry run, or every part of it was definitely refused. */
bool audit_changed_nothing(const struct request *rq, const struct api_info *api);
/* Wherever the response has the error `of`, replaces it with POLICY_VIOLATION and this message. */
void audit_explain_refusal(struct request *rq, enum kafka_error of, struct bytes message);
