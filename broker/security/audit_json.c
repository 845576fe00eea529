/* broker/security/audit_json.c: writes events and Kafka messages as JSON.
 *
 * The schema's tables drive the walk over a message, so an API needs no code here. protocol/message_json.h is not used because it has
 * no size limit and does not hide secrets.
 */
#include "broker/security/audit_json.h"

#include "broker/config/config.h"
#include "broker/core/node.h"
#include "protocol/frame.h"

#include <math.h>

void audit_json_init(struct audit_json *j, size_t bytes_max)
{
    *j = (struct audit_json){.out = {.buf = &j->text, .style = JSON_TEXT_NUMERIC}};
    buf_init(&j->text, bytes_max);
}

static void add_string(struct audit_json *j, struct bytes text, size_t bytes_max)
{
    j->truncated = json_out_truncated_string(&j->out, text, bytes_max) || j->truncated;
}

void audit_json_text(struct audit_json *j, const char *name, struct bytes text)
{
    if (text.at != NULL) {
        json_out_key(&j->out, name);
        add_string(j, text, AUDIT_EVENT_TEXT_BYTES_MAX);
    }
}

void audit_json_reset(struct audit_json *j)
{
    buf_reset(&j->text);
    j->out.err = OK;
    j->truncated = false;
}

void audit_json_begin(struct audit_json *j, const char *event, int64_t time_ms, int32_t node)
{
    audit_json_reset(j);
    json_out_open(&j->out, NULL, '{');
    json_out_string_member(&j->out, "event", bytes_of(event));
    json_out_int_member(&j->out, "time", time_ms);
    json_out_int_member(&j->out, "node", node);
}

void audit_json_event(struct audit_json *j, const struct audit_event *event)
{
    audit_json_text(j, "principal", event->principal);
    audit_json_text(j, "address", event->peer == NULL ? BYTES_NULL : bytes_of(event->peer->host));
    audit_json_text(j, "listener", event->listener);
    audit_json_text(j, "client_id", event->client_id);
    audit_json_text(j, "mechanism", event->mechanism);
    audit_json_text(j, "reason", event->reason);
    audit_json_text(j, "api", event->api);
    audit_json_text(j, "operation", event->operation);
    audit_json_text(j, "resource_type", event->resource_type);
    audit_json_text(j, "resource", event->resource);
}

/* ---- messages ---- */

struct walk {
    struct audit_json *json;
    int16_t version;
    size_t end_bytes;
    bool is_response;
    int depth; /* current nesting of arrays */
    struct audit_position
        /* while `seeks` is set, the start of this part; once `is_full` is set, the start of the
         * next part */
        at;
    bool seeks, is_full;
};

static bool is_named(const struct field_info *f, const char *name)
{
    return strcmp(f->name, name) == 0;
}

static bool is_present(const struct field_info *f, int16_t version)
{
    return version >= f->first && version <= f->last;
}

/* Returns NULL if the struct has no such field. */
static const void *member(const struct struct_info *s, const uint8_t *object, const char *name)
{
    for (int i = 0; i < s->field_count; i++) {
        if (is_named(&s->fields[i], name)) {
            return object + s->fields[i].offset;
        }
    }
    return NULL;
}

static size_t element_bytes(const struct field_info *f)
{
    static const uint8_t bytes[] = {
        [FIELD_BOOL] = sizeof(bool),           [FIELD_INT8] = sizeof(int8_t),
        [FIELD_INT16] = sizeof(int16_t),       [FIELD_UINT16] = sizeof(uint16_t),
        [FIELD_INT32] = sizeof(int32_t),       [FIELD_UINT32] = sizeof(uint32_t),
        [FIELD_INT64] = sizeof(int64_t),       [FIELD_FLOAT64] = sizeof(double),
        [FIELD_UUID] = sizeof(struct uuid),    [FIELD_ERROR] = sizeof(enum kafka_error),
        [FIELD_STRING] = sizeof(struct bytes), [FIELD_BYTES] = sizeof(struct bytes),
        [FIELD_RECORDS] = sizeof(struct bytes)};

    return f->kind == FIELD_STRUCT ? f->of->bytes : bytes[f->kind];
}

/* True if the field is the value of a setting that is a password or is unknown. */
static bool is_secret(const struct struct_info *s, const struct field_info *f,
                      const uint8_t *object)
{
    if (f->kind != FIELD_STRING || !is_named(f, "value")) {
        return false;
    }
    const struct bytes *name = member(s, object, "name");
    if (name == NULL) {
        return true;
    }
    enum config_key key = config_name_of(*name).key;
    if (key != CONFIG_KEY_COUNT) {
        return config_info(key)->type == CONFIG_PASSWORD;
    }
    return topic_config_find(*name) == TOPIC_CONFIG_KEY_COUNT &&
           group_config_find(*name) == GROUP_CONFIG_KEY_COUNT && !bytes_equal(*name, BYTES("root"));
}

/* "configs" is left out of responses, because CreateTopics returns every setting of the topic. */
static bool is_shown(const struct walk *w, const struct field_info *f)
{
    return is_present(f, w->version) && f->kind != FIELD_BYTES && f->kind != FIELD_RECORDS &&
           (f->flags & FIELD_POINTER) == 0 && !is_named(f, "errorMessage") &&
           !is_named(f, "throttleTimeMs") && !(w->is_response && is_named(f, "configs"));
}

static int64_t integer_of(const struct field_info *f, const void *at)
{
    switch (f->kind) {
    case FIELD_INT8:
        return *(const int8_t *)at;
    case FIELD_INT16:
        return *(const int16_t *)at;
    case FIELD_UINT16:
        return *(const uint16_t *)at;
    case FIELD_INT32:
        return *(const int32_t *)at;
    case FIELD_UINT32:
        return *(const uint32_t *)at;
    default:
        return *(const int64_t *)at;
    }
}

static void add_struct(struct walk *w, const struct struct_info *s, const uint8_t *object);

static void add_value(struct walk *w, const struct field_info *f, const void *at)
{
    struct audit_json *j = w->json;
    char id[UUID_TEXT_BYTES + 1];

    if (f->kind == FIELD_STRUCT) {
        add_struct(w, f->of, at);
    } else if (f->kind == FIELD_BOOL) {
        json_out_bool_member(&j->out, NULL, *(const bool *)at);
    } else if (f->kind == FIELD_ERROR) {
        add_string(j, bytes_of(kafka_error_info(*(const enum kafka_error *)at)->name),
                   AUDIT_EVENT_TEXT_BYTES_MAX);
    } else if (f->kind == FIELD_UUID) {
        uuid_text(*(const struct uuid *)at, id);
        add_string(j, bytes_of(id), AUDIT_EVENT_TEXT_BYTES_MAX);
    } else if (f->kind == FIELD_STRING && ((const struct bytes *)at)->at != NULL) {
        add_string(j, *(const struct bytes *)at, AUDIT_MESSAGE_TEXT_BYTES_MAX);
    } else if (f->kind == FIELD_FLOAT64 && isfinite(*(const double *)at)) {
        json_out_format_member(&j->out, NULL, "%.15g", *(const double *)at);
    } else if (f->kind == FIELD_STRING || f->kind == FIELD_FLOAT64) {
        json_out_null_member(&j->out, NULL);
    } else {
        json_out_int(&j->out, integer_of(f, at));
    }
}

/* The index of the first element that no earlier part has completed. */
static int32_t first_element(struct walk *w, const struct field_info *f, int32_t len)
{
    if (!w->seeks) {
        return 0;
    }
    if (w->at.path[w->depth].array != f) {
        return len;
    }
    if (w->depth + 1 == w->at.depth) {
        w->seeks = false;
        w->end_bytes += w->json->text.len;
    }
    return w->at.path[w->depth].index;
}

static void add_array(struct walk *w, const struct field_info *f, const struct message_array *array)
{
    if (array->len < 0) {
        json_out_null_member(&w->json->out, NULL);
        return;
    }
    ASSERT(w->depth < AUDIT_NESTING_MAX);
    int32_t first = first_element(w, f, array->len);

    json_out_open(&w->json->out, NULL, '[');
    for (int32_t i = first; i < array->len && !w->is_full && w->json->out.err == OK; i++) {
        w->at.path[w->depth].array = f;
        w->at.path[w->depth].index = i;
        if (!w->seeks && w->json->text.len >= w->end_bytes) {
            w->is_full = true;
            w->at.depth = w->depth + 1;
            break;
        }
        json_out_next(&w->json->out);
        w->depth++;
        add_value(w, f, (const uint8_t *)array->at + (size_t)i * element_bytes(f));
        w->depth--;
    }
    json_out_close(&w->json->out, ']');
}

static void add_struct(struct walk *w, const struct struct_info *s, const uint8_t *object)
{
    json_out_open(&w->json->out, NULL, '{');
    for (int i = 0; i < s->field_count; i++) {
        const struct field_info *f = &s->fields[i];

        if (!is_shown(w, f)) {
            continue;
        }
        json_out_key(&w->json->out, f->name);
        if ((f->flags & FIELD_ARRAY) != 0) {
            add_array(w, f, (const void *)(object + f->offset));
        } else if (is_secret(s, f, object)) {
            json_out_string(&w->json->out, BYTES("[hidden]"));
        } else {
            add_value(w, f, object + f->offset);
        }
    }
    json_out_close(&w->json->out, '}');
}

bool audit_json_exchange(struct audit_json *j, const struct request *rq, const struct api_info *api,
                         struct audit_position *at)
{
    struct walk w = {.json = j,
                     .version = rq->version,
                     .end_bytes = AUDIT_PART_BYTES,
                     .at = *at,
                     .seeks = at->depth > 0};

    json_out_key(&j->out, "request");
    add_struct(&w, api->request->body, rq->in);
    json_out_key(&j->out, "response");
    w.is_response = true;
    add_struct(&w, api->response->body, rq->out);
    *at = w.at;
    return w.is_full;
}

struct audit_parts audit_parts_of(const struct core *c, const struct request *rq)
{
    uint64_t high = env_random(c->env);

    return (struct audit_parts){
        .rq = rq, .time_ms = c->wall_ms, .id = uuid_random(high, env_random(c->env))};
}

bool audit_json_next_part(struct audit_json *j, struct audit_parts *parts)
{
    const struct request *rq = parts->rq;
    const struct api_info *api = api_find(rq->api_key);
    char id[UUID_TEXT_BYTES + 1];

    if (parts->is_complete) {
        return false;
    }
    uuid_text(parts->id, id);
    audit_json_begin(j, "change", parts->time_ms, rq->core->node->broker_id);
    audit_json_text(j, "id", bytes_of(id));
    audit_json_event(j, &(struct audit_event){.principal = caller_principal(&rq->caller),
                                              .listener = rq->caller.listener,
                                              .peer = &rq->caller.peer,
                                              .client_id = rq->client_id,
                                              .api = bytes_of(api->name)});
    bool more = audit_json_exchange(j, rq, api, &parts->at);
    parts->count++;
    parts->is_complete = !more || parts->count == AUDIT_PARTS_MAX;
    if (more || parts->count > 1) {
        json_out_int_member(&j->out, "part", parts->count);
    }
    if (j->truncated || (more && parts->is_complete)) {
        json_out_bool_member(&j->out, "truncated", true);
    }
    json_out_close(&j->out, '}');
    return true;
}

bool audit_json_fits(const struct request *rq, const struct api_info *api)
{
    struct audit_json j;
    struct walk w = {.json = &j, .version = rq->version, .end_bytes = SIZE_MAX};

    audit_json_init(&j, AUDIT_REQUEST_BYTES_MAX);
    add_struct(&w, api->request->body, rq->in);
    buf_deinit(&j.text);
    return j.out.err == OK && !j.truncated;
}

/* ---- outcomes ---- */

enum outcome { OUTCOME_UNSAID, OUTCOME_REFUSED, OUTCOME_PERHAPS_DONE };

/* After these errors the change may still have been written to a log. */
static bool is_uncertain(enum kafka_error e)
{
    return e == KAFKA_REQUEST_TIMED_OUT || e == KAFKA_NOT_CONTROLLER || e == KAFKA_STORAGE_ERROR ||
           e == KAFKA_UNKNOWN_SERVER_ERROR || e == KAFKA_NOT_LEADER_OR_FOLLOWER ||
           e == KAFKA_NOT_COORDINATOR || e == KAFKA_COORDINATOR_NOT_AVAILABLE;
}

/* A struct's error applies to all its nested results. If it has none, the nested error codes decide. */
static enum outcome outcome_of(const struct struct_info *s, const uint8_t *object)
{
    const enum kafka_error *error = member(s, object, "errorCode");
    enum outcome parts = OUTCOME_UNSAID;

    if (error != NULL && *error != KAFKA_NONE) {
        return is_uncertain(*error) ? OUTCOME_PERHAPS_DONE : OUTCOME_REFUSED;
    }
    for (int i = 0; i < s->field_count; i++) {
        const struct field_info *f = &s->fields[i];
        const struct message_array *array = (const void *)(object + f->offset);
        bool has_parts = f->kind == FIELD_STRUCT && (f->flags & FIELD_ARRAY) != 0;

        for (int32_t k = 0; has_parts && k < array->len && parts != OUTCOME_PERHAPS_DONE; k++) {
            enum outcome part =
                outcome_of(f->of, (const uint8_t *)array->at + (size_t)k * f->of->bytes);
            parts = MAX(parts, part);
        }
    }
    return parts == OUTCOME_UNSAID && error != NULL ? OUTCOME_PERHAPS_DONE : parts;
}

bool audit_changed_nothing(const struct request *rq, const struct api_info *api)
{
    const bool *dry_run = member(api->request->body, rq->in, "validateOnly");

    return (dry_run != NULL && *dry_run) ||
           outcome_of(api->response->body, rq->out) != OUTCOME_PERHAPS_DONE;
}

static void explain(const struct struct_info *s, uint8_t *object, enum kafka_error of,
                    struct bytes message)
{
    const enum kafka_error *error = member(s, object, "errorCode");
    bool applies = error != NULL && *error == of;

    for (int i = 0; i < s->field_count; i++) {
        const struct field_info *f = &s->fields[i];
        void *value = object + f->offset;
        const struct message_array *array = value;
        bool has_parts = f->kind == FIELD_STRUCT && (f->flags & FIELD_ARRAY) != 0;

        if (applies && is_named(f, "errorCode")) {
            *(enum kafka_error *)value = KAFKA_POLICY_VIOLATION;
        } else if (applies && is_named(f, "errorMessage")) {
            *(struct bytes *)value = message;
        }
        for (int32_t k = 0; has_parts && k < array->len; k++) {
            explain(f->of, (uint8_t *)array->at + (size_t)k * f->of->bytes, of, message);
        }
    }
}

void audit_explain_refusal(struct request *rq, enum kafka_error of, struct bytes message)
{
    explain(api_find(rq->api_key)->response->body, rq->out, of, message);
}
