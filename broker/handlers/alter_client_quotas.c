/* broker/handlers/alter_client_quotas.c: AlterClientQuotas (KIP-546): sets and removes the quotas of users, client ids and addresses.
 *
 * Each entry is applied whole or not at all, and does not affect the others. An entity that appears twice is refused both times. Host
 * names are refused, except "localhost": every broker would have to resolve them, and might get another address.
 */
#include "schema/alter_client_quotas.h"
#include "broker/handlers/handler.h"

#include "broker/controller/names.h"
#include "broker/security/audit_change.h"
#include "broker/security/quota_rules.h"

#include <math.h>

enum { ENTITY_PARTS_MAX = 2 };

/* A quota entity, with its parts in the order that broker/security/quota_rules.h requires. */
struct entity {
    struct client_quota_record_entity parts[ENTITY_PARTS_MAX];
    int32_t count;
};

struct alteration {
    struct metadata_change change;
    struct request *rq;
    const struct alter_client_quotas_request *in;
    struct alter_client_quotas_response *out;
    struct entity *entities; /* one per entry */
};

/* ---- validation: each function returns an error message, or null if the input is valid ---- */

static struct bytes check_part(struct arena *arena,
                               const struct alter_client_quotas_request_entity *part)
{
    bool is_ip = bytes_equal(part->entity_type, QUOTA_IP);

    if (!is_ip && !bytes_equal(part->entity_type, QUOTA_USER) &&
        !bytes_equal(part->entity_type, QUOTA_CLIENT_ID)) {
        return BYTES("The entity type must be user, client-id or ip.");
    }
    if (part->entity_name.at != NULL && part->entity_name.len == 0) {
        return BYTES("The entity name is empty. Use a null name for the default.");
    }
    if (is_ip && part->entity_name.at != NULL && !quota_address_is_valid(part->entity_name)) {
        return arena_format(arena, "'%.*s' is not a valid IP address. Host names are not resolved.",
                            BYTES_ARG(bytes_slice(part->entity_name, 0, ENV_HOST_BYTES)));
    }
    return BYTES_NULL;
}

static struct bytes read_entity(struct arena *arena, struct alter_client_quotas_request_entities in,
                                struct entity *out)
{
    static const struct bytes order[] = {QUOTA_USER, QUOTA_CLIENT_ID};

    for (int32_t i = 0; i < in.len; i++) {
        struct bytes wrong = check_part(arena, &in.at[i]);
        if (wrong.at != NULL) {
            return wrong;
        }
    }
    bool swapped = in.len == ENTITY_PARTS_MAX && bytes_equal(in.at[0].entity_type, order[1]);
    bool valid = in.len >= 1 && in.len <= ENTITY_PARTS_MAX;
    for (int32_t i = 0; valid && i < in.len; i++) {
        const struct alter_client_quotas_request_entity *part = &in.at[swapped ? 1 - i : i];

        valid = in.len == 1 || bytes_equal(part->entity_type, order[i]);
        out->parts[out->count++] = (struct client_quota_record_entity){
            .entity_type = part->entity_type, .entity_name = part->entity_name};
    }
    out->count = valid ? out->count : 0;
    return valid ? BYTES_NULL
                 : BYTES(
                       "Invalid quota entity combination: name a user, a client-id, one of "
                       "each, or an ip.");
}

static struct bytes check_value(struct arena *arena, enum quota_kind kind,
                                const struct alter_client_quotas_request_op *op)
{
    double whole_max = quota_whole_max(kind);

    if (!isfinite(op->value) || op->value <= 0) {
        return arena_format(arena, "%.*s must be a finite number greater than 0.",
                            BYTES_ARG(op->key));
    }
    if (whole_max > 0 && (op->value > whole_max || (double)(uint64_t)op->value < op->value)) {
        return arena_format(arena, "%.*s must be a whole number, at most %.0f.", BYTES_ARG(op->key),
                            whole_max);
    }
    return BYTES_NULL;
}

/* As in Kafka, removing a key that does not exist is not an error. */
static struct bytes check_ops(struct arena *arena, const struct entity *entity,
                              struct alter_client_quotas_request_ops ops)
{
    bool is_ip = bytes_equal(entity->parts[0].entity_type, QUOTA_IP);
    bool seen[QUOTA_KIND_COUNT + 1] = {false};
    struct bytes wrong = BYTES_NULL;

    for (int32_t i = 0; i < ops.len && wrong.at == NULL; i++) {
        enum quota_kind kind = quota_kind_find(ops.at[i].key);

        if (kind != QUOTA_KIND_COUNT && seen[kind]) {
            return arena_format(arena, "The entry names %.*s twice.", BYTES_ARG(ops.at[i].key));
        }
        seen[kind] = true;
        if (ops.at[i].remove) {
            continue;
        }
        if (kind == QUOTA_KIND_COUNT || (kind == QUOTA_CONNECTION) != is_ip) {
            return is_ip ? BYTES("The only quota of an ip is connection_creation_rate.")
                         : BYTES(
                               "The quotas of users and client ids are producer_byte_rate, "
                               "consumer_byte_rate, request_percentage and "
                               "controller_mutation_rate.");
        }
        wrong = check_value(arena, kind, &ops.at[i]);
    }
    return wrong;
}

/* Sets the entry's error, unless it already has one. */
static void refuse_entry(struct alter_client_quotas_response_entry *out, enum kafka_error error,
                         struct bytes message)
{
    if (out->error_code == KAFKA_NONE) {
        out->error_code = error;
        out->error_message = message;
    }
}

static void refuse_entries(struct alteration *a, enum kafka_error error, struct bytes message)
{
    for (int32_t i = 0; i < a->out->entries.len; i++) {
        refuse_entry(&a->out->entries.at[i], error, message);
    }
}

static struct client_quota_record record_of(struct entity *entity, struct bytes key)
{
    return (struct client_quota_record){.entity = {entity->parts, entity->count}, .key = key};
}

static void check_entries(struct alteration *a, struct name_at *names)
{
    struct arena *arena = a->rq->arena;

    for (int32_t i = 0; i < a->out->entries.len; i++) {
        struct bytes wrong = read_entity(arena, a->in->entries.at[i].entity, &a->entities[i]);
        struct client_quota_record identity = record_of(&a->entities[i], BYTES(""));

        wrong =
            wrong.at != NULL ? wrong : check_ops(arena, &a->entities[i], a->in->entries.at[i].ops);
        if (wrong.at != NULL) {
            refuse_entry(&a->out->entries.at[i], KAFKA_INVALID_REQUEST, wrong);
        }
        names[i] =
            (struct name_at){.name = client_quota_record_bytes(arena, &identity, 0), .at = i};
    }
    names_find_doubles(names, a->out->entries.len);
    for (int32_t i = 0; i < a->out->entries.len; i++) {
        if (names[i].twice) {
            refuse_entry(&a->out->entries.at[i], KAFKA_INVALID_REQUEST,
                         BYTES("The entity appears more than once in the request."));
        }
    }
}

/* ---- the change ---- */

/* Writes records only for the quotas that differ from the draft image. */
static void alter_entity(struct metadata *m, struct entity *entity,
                         struct alter_client_quotas_request_ops ops, struct uuid origin)
{
    for (int32_t i = 0; i < ops.len; i++) {
        struct client_quota_record r = record_of(entity, ops.at[i].key);
        const struct client_quota_record *old =
            image_record_find(metadata_draft(m), RECORDS_QUOTA, &r);

        r.remove = ops.at[i].remove;
        r.value = r.remove ? 0 : ops.at[i].value;
        r.weir_origin =
            image_allows(metadata_draft(m), FEATURE_LEVEL_5) ? origin : (struct uuid){0};
        if (old == NULL ? !r.remove
                        : islessgreater(old->value, r.value) ||
                              !uuid_equal(old->weir_origin, r.weir_origin)) {
            metadata_put_record(m, &client_quota_record_message, &r);
        }
    }
}

static void decide_alter_quotas(struct metadata *m, struct metadata_change *change)
{
    struct alteration *a = CONTAINER_OF(change, struct alteration, change);

    for (int32_t i = 0; i < a->out->entries.len && !a->in->validate_only; i++) {
        if (a->out->entries.at[i].error_code == KAFKA_NONE) {
            alter_entity(m, &a->entities[i], a->in->entries.at[i].ops, a->in->weir_origin);
        }
    }
}

static void quotas_altered(struct metadata_change *change)
{
    struct alteration *a = CONTAINER_OF(change, struct alteration, change);

    if (change->err != OK) {
        refuse_entries(a, metadata_error_of(change->err),
                       BYTES("The change could not be written to the metadata log."));
    }
    request_release(a->rq);
}

static void echo_entities(struct alteration *a)
{
    a->out->entries = alter_client_quotas_response_entries_new(a->rq->arena, a->in->entries.len);
    for (int32_t i = 0; i < a->out->entries.len; i++) {
        struct alter_client_quotas_request_entities in = a->in->entries.at[i].entity;
        struct alter_client_quotas_response_entities *out = &a->out->entries.at[i].entity;

        a->out->entries.at[i].error_message = BYTES_NULL;
        *out = alter_client_quotas_response_entities_new(a->rq->arena, in.len);
        for (int32_t j = 0; j < out->len; j++) {
            out->at[j].entity_type = in.at[j].entity_type;
            out->at[j].entity_name = in.at[j].entity_name;
        }
    }
}

void handle_alter_client_quotas(struct request *rq, const struct alter_client_quotas_request *in,
                                struct alter_client_quotas_response *out)
{
    struct alteration *a = ARENA_NEW(rq->arena, struct alteration);
    struct entity *entities = ARENA_ARRAY(rq->arena, struct entity, in->entries.len);
    struct name_at *names = ARENA_ARRAY(rq->arena, struct name_at, in->entries.len);

    if (rq->arena->exhausted) {
        return;
    }
    *a = (struct alteration){.change = {.decide = decide_alter_quotas, .done = quotas_altered},
                             .rq = rq,
                             .in = in,
                             .out = out,
                             .entities = entities};
    echo_entities(a);
    if (!access_cluster(rq, ACL_ALTER_CONFIGS)) {
        refuse_entries(a, KAFKA_CLUSTER_AUTHORIZATION_FAILED, BYTES_NULL);
        return;
    }
    if (!image_allows(
            rq->image,
            FEATURE_LEVEL_1)) { /* also reached if an older controller refused the request */
        refuse_entries(a, KAFKA_UNSUPPORTED_VERSION,
                       BYTES("Quotas cannot be changed: " FEATURE_LEVEL_ADVICE "."));
        return;
    }
    check_entries(a, names);
    if (!rq->arena
             ->exhausted) { /* when out of memory, validation may have missed an invalid entry */
        request_hold(rq);
        audit_change_submit(rq, &a->change);
    }
}
