/* broker/security/audit_json.h: the JSON text of audit records.
 *
 * The text is valid UTF-8 and valid JSON whatever a client sent. Strings are cut to AUDIT_TEXT_BYTES_MAX. Functions append members
 * that begin with a comma, so the caller writes the first member and the braces.
 */
#pragma once

#include "broker/security/audit.h"

enum { AUDIT_TEXT_BYTES_MAX = 512, AUDIT_RECORD_BYTES_MAX = 256 << 10 };

struct audit_json {
    struct buf text;
    bool failed; /* out of memory: the text is of no use */
    bool truncated;
};

void audit_json_add(struct audit_json *j, struct bytes raw);
void audit_json_number(struct audit_json *j, const char *name, int64_t number);
/* Nothing for a null text. */
void audit_json_text(struct audit_json *j, const char *name, struct bytes text);
/* The fields of the event, without its kind. */
void audit_json_event(struct audit_json *j, const struct audit_event *event);

/* "request" and "response", with Kafka's field names. Left out: binary fields, which hold keys and salted passwords; error messages,
 * which may quote a value; values of settings that are passwords or unknown. Arrays are cut to fit into a record, and then
 * "truncated" is true. */
void audit_json_exchange(struct audit_json *j, const struct request *rq,
                         const struct api_info *api);
/* Is it a dry run, or has every part of it been refused for good? */
bool audit_changed_nothing(const struct request *rq, const struct api_info *api);
