/* tools/client/change_attempts.c: determines the outcome of a controller request that was sent more than once.
 *
 * REPEAT   Settings (also APPEND and SUBTRACT), quotas, ACLs, passwords, reassignments, feature levels, restores of snapshots,
 *          reclaims and token renewals give the same result when they are sent twice. CreateDelegationToken makes a second token;
 *          its caller must check client_call.was_repeated.
 * TOPICS   With NOT_CONTROLLER, Weir returns the id of the topic that it tried to create or delete. That id is the evidence.
 *          CreatePartitions has no id, so the number of partitions is read before the first attempt.
 * REMOVAL  The commands look up a credential, token or node before they remove it, so "not found" means that it was removed.
 */
#include "tools/client/change_attempts.h"

#include "protocol/frame.h"
#include "schema/apis.h"
#include "schema/create_partitions.h"
#include "schema/create_topics.h"
#include "schema/errors.h"
#include "schema/expire_delegation_token.h"
#include "schema/incremental_alter_configs.h"

enum {
    BROKERS_CONFIRM_MS = 20000
}; /* the longest that a broker waits for the controller's response */

/* A struct of a response that has an error code. The pointers point into it, and are NULL if it lacks the field. */
struct result {
    void *of;
    enum kafka_error *error;
    struct bytes *message;
    struct bytes name;
    struct uuid topic_id;
    bool was_rejected; /* a controller rejected the item, so this attempt did not change it */
};

struct results {
    struct result *at;
    int32_t len;
};

/* An attempt that got NOT_CONTROLLER, so its outcome is unknown. Only the values in its results stay valid, not
 * the pointers, because the next attempt overwrites the response. */
struct open_attempt {
    struct open_attempt *next;
    struct results results;
};

bool change_is_for_controller(int16_t api)
{
    const struct api_info *info = api_find(api);

    return info != NULL && info->client_repeats;
}

/* ---- the results in a response ---- */

/* Returns the offset of a field in its C struct, or -1 if there is no such field. */
static ptrdiff_t offset_of(const struct struct_info *s, const char *name)
{
    for (int i = 0; i < s->field_count; i++) {
        if (strcmp(s->fields[i].name, name) == 0) {
            return (ptrdiff_t)s->fields[i].offset;
        }
    }
    return -1;
}

static void *field_of(const struct struct_info *s, void *in, const char *name)
{
    ptrdiff_t offset = offset_of(s, name);

    return offset < 0 ? NULL : (uint8_t *)in + offset;
}

bool change_is_validate_only(const struct change_attempts *a)
{
    ptrdiff_t offset = offset_of(a->api->request->body, "validateOnly");

    return offset >= 0 && *(const bool *)((const uint8_t *)a->request + offset);
}

int32_t change_wait_ms(const struct change_attempts *a)
{
    if (a->api->key != API_INCREMENTAL_ALTER_CONFIGS || change_is_validate_only(a)) {
        return 0;
    }
    const struct incremental_alter_configs_request *rq = a->request;

    for (int32_t i = 0; i < rq->resources.len; i++) {
        for (int32_t k = 0; k < rq->resources.at[i].configs.len; k++) {
            if (bytes_equal(rq->resources.at[i].configs.at[k].name,
                            BYTES("share.auto.offset.reset"))) {
                return BROKERS_CONFIRM_MS;
            }
        }
    }
    return 0;
}

/* Counts the results in out->len, and stores them unless out->at is NULL. */
/* NOLINTNEXTLINE(misc-no-recursion): at most MESSAGE_DEPTH_MAX deep */
static void collect(const struct struct_info *s, void *in, struct results *out)
{
    enum kafka_error *error = field_of(s, in, "errorCode");
    const struct bytes *name = field_of(s, in, "name");
    const struct uuid *topic_id = field_of(s, in, "topicId");

    if (error != NULL && out->at != NULL) {
        out->at[out->len] =
            (struct result){.of = in,
                            .error = error,
                            .message = field_of(s, in, "errorMessage"),
                            .name = name == NULL ? BYTES_NULL : *name,
                            .topic_id = topic_id == NULL ? (struct uuid){{0}} : *topic_id,
                            .was_rejected = *error != KAFKA_NONE && *error != KAFKA_NOT_CONTROLLER};
    }
    out->len += error != NULL;
    for (const struct field_info *f = s->fields; f < s->fields + s->field_count; f++) {
        struct message_array array = {0};

        if (f->kind == FIELD_STRUCT && (f->flags & FIELD_ARRAY) != 0) {
            memcpy(&array, (uint8_t *)in + f->offset, sizeof(array));
        }
        for (int32_t i = 0; i < array.len; i++) {
            collect(f->of, (uint8_t *)array.at + (size_t)i * f->of->bytes, out);
        }
    }
}

static enum err results_of(const struct change_attempts *a, struct results *out)
{
    *out = (struct results){0};
    collect(a->api->response->body, a->response, out);
    *out = (struct results){.at = ARENA_ARRAY(a->arena, struct result, out->len + 1)};
    if (out->at == NULL) {
        return fail(ERR_NOMEM, "out of memory for the results of a request");
    }
    collect(a->api->response->body, a->response, out);
    return OK;
}

enum err change_note_response(struct change_attempts *a)
{
    struct results results;

    TRY(results_of(a, &results));
    for (int32_t i = 0; i < results.len; i++) {
        if (*results.at[i].error == KAFKA_NOT_CONTROLLER) {
            struct open_attempt *attempt = ARENA_NEW(a->arena, struct open_attempt);

            if (attempt == NULL) {
                return fail(ERR_NOMEM, "out of memory for the results of a request");
            }
            *attempt = (struct open_attempt){a->open, results};
            a->open = attempt;
            return ERR_AGAIN;
        }
    }
    return OK;
}

/* Returns the earlier result that corresponds to now->at[index], or NULL. Results without a name are in the request's order. */
static const struct result *counterpart(const struct results *earlier, const struct results *now,
                                        int32_t index)
{
    for (int32_t i = 0; earlier->len == now->len && i < earlier->len; i++) {
        const struct result *r = &earlier->at[(index + i) % earlier->len];

        if (bytes_equal(r->name, now->at[index].name)) {
            return r;
        }
    }
    return NULL;
}

/* ---- topics ---- */

struct string_array change_topics_before(const struct change_attempts *a)
{
    const struct create_partitions_request *rq = a->request;

    if (a->api->key != API_CREATE_PARTITIONS || rq->validate_only) {
        return (struct string_array){0};
    }
    struct string_array names = string_array_new(a->arena, rq->topics.len);
    for (int32_t i = 0; i < names.len; i++) {
        names.at[i] = rq->topics.at[i].name;
    }
    return names;
}

struct string_array change_topics_after(const struct change_attempts *a)
{
    const struct create_topics_request *rq = a->request;

    if (a->api->key != API_CREATE_TOPICS) {
        return change_topics_before(a);
    }
    struct string_array names = string_array_new(a->arena, rq->topics.len);
    for (int32_t i = 0; i < names.len; i++) {
        names.at[i] = rq->topics.at[i].name;
    }
    return names;
}

static const struct metadata_response_topic *topic_in(const struct metadata_response *m,
                                                      struct bytes name)
{
    for (int32_t i = 0; i < m->topics.len; i++) {
        if (bytes_equal(m->topics.at[i].name, name) && m->topics.at[i].partitions.len > 0) {
            return &m->topics.at[i];
        }
    }
    return NULL;
}

/* ---- verdicts ---- */

/* Whether an attempt with an unknown outcome applied one item of the request. The highest verdict of all attempts counts. */
enum verdict { NOT_APPLIED, UNKNOWN, APPLIED };

static enum verdict verdict_on_creation(const struct change_attempts *a,
                                        const struct result *earlier, const struct result *last)
{
    const struct metadata_response_topic *topic = topic_in(&a->now, last->name);
    struct create_topics_response_topic *out = last->of;

    if (topic == NULL || uuid_is_zero(topic->topic_id) || uuid_is_zero(earlier->topic_id)) {
        return UNKNOWN;
    }
    if (!uuid_equal(topic->topic_id, earlier->topic_id)) {
        return NOT_APPLIED;
    }
    out->topic_id = topic->topic_id;
    out->num_partitions = topic->partitions.len;
    out->replication_factor = (int16_t)topic->partitions.at[0].replica_nodes.len;
    return APPLIED;
}

static enum verdict verdict_on_partitions(const struct change_attempts *a, struct bytes name)
{
    const struct create_partitions_request *rq = a->request;
    const struct metadata_response_topic *then = topic_in(&a->then, name);
    const struct metadata_response_topic *now = topic_in(&a->now, name);

    for (int32_t i = 0; then != NULL && now != NULL && i < rq->topics.len; i++) {
        int32_t wanted = rq->topics.at[i].count;

        if (bytes_equal(rq->topics.at[i].name, name)) {
            return then->partitions.len >= wanted  ? NOT_APPLIED
                   : now->partitions.len == wanted ? APPLIED
                                                   : UNKNOWN;
        }
    }
    return UNKNOWN;
}

static enum verdict verdict_on_expiry(const struct change_attempts *a)
{
    const struct expire_delegation_token_request *rq = a->request;
    struct expire_delegation_token_response *rs = a->response;

    if (rq->expiry_time_period_ms > 0) {
        return UNKNOWN;
    }
    rs->expiry_timestamp_ms = a->wall_ms;
    return APPLIED;
}

static enum verdict verdict_on(const struct change_attempts *a, const struct result *earlier,
                               const struct result *last)
{
    int16_t api = a->api->key;
    enum kafka_error error = *last->error;

    if (earlier == NULL || earlier->was_rejected) {
        return earlier == NULL ? UNKNOWN : NOT_APPLIED;
    }
    if (api == API_CREATE_TOPICS && error == KAFKA_TOPIC_ALREADY_EXISTS) {
        return verdict_on_creation(a, earlier, last);
    }
    if (api == API_CREATE_PARTITIONS && error == KAFKA_INVALID_PARTITIONS) {
        return verdict_on_partitions(a, last->name);
    }
    if (api == API_EXPIRE_DELEGATION_TOKEN &&
        (error == KAFKA_DELEGATION_TOKEN_NOT_FOUND || error == KAFKA_DELEGATION_TOKEN_EXPIRED)) {
        return verdict_on_expiry(a);
    }
    bool was_removed =
        (api == API_DELETE_TOPICS && error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION &&
         !uuid_is_zero(earlier->topic_id)) ||
        (api == API_ALTER_USER_SCRAM_CREDENTIALS && error == KAFKA_RESOURCE_NOT_FOUND) ||
        (api == API_UNREGISTER_BROKER && error == KAFKA_BROKER_ID_NOT_REGISTERED);
    return was_removed ? APPLIED : UNKNOWN;
}

static enum err conclude_result(const struct change_attempts *a, const struct results *all,
                                int32_t index)
{
    const struct result *last = &all->at[index];
    const struct kafka_error_info *info = kafka_error_info(*last->error);
    enum verdict verdict = NOT_APPLIED;

    for (const struct open_attempt *attempt = a->open; attempt != NULL; attempt = attempt->next) {
        enum verdict own = verdict_on(a, counterpart(&attempt->results, all, index), last);

        verdict = own > verdict ? own : verdict;
    }
    if (verdict == APPLIED) {
        *last->error = KAFKA_NONE;
    } else if (verdict == UNKNOWN && last->message == NULL) {
        return fail(ERR_CLOSED, "the controller changed, and the new one responded with %s",
                    info->name);
    } else if (verdict == UNKNOWN) {
        struct bytes text = last->message->len > 0 ? *last->message : bytes_of(info->text);

        *last->message = arena_format(a->arena,
                                      "%.*s The controller changed during the request, so an "
                                      "earlier attempt may have been applied.",
                                      BYTES_ARG(text));
    }
    return OK;
}

enum err change_conclude(const struct change_attempts *a)
{
    struct results all;

    TRY(results_of(a, &all));
    for (int32_t i = 0; i < all.len; i++) {
        TRY(all.at[i].was_rejected ? conclude_result(a, &all, i) : OK);
    }
    return OK;
}
