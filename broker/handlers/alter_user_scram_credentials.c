/* broker/handlers/alter_user_scram_credentials.c: AlterUserScramCredentials (KIP-554): sets and deletes SCRAM credentials.
 *
 * The client sends a salted password, so the broker never sees the password itself. Each user gets one result, and a user's
 * changes are applied atomically. In one request, Kafka allows one change per user; Weir allows one per user and mechanism.
 * Nodes also send this request to store their initial users, which never replace a credential (broker/security/scram_users.h).
 * Deleting a user's last credential also revokes the user's access keys.
 * Connections that have logged in already are not affected until they authenticate again.
 */
#include "schema/alter_user_scram_credentials.h"
#include "broker/handlers/handler.h"

#include "broker/security/access.h"
#include "broker/security/access_keys.h"
#include "broker/security/audit_change.h"
#include "broker/security/scram_users.h"

#include <stdlib.h>

enum { CHANGES_MAX = 10000 };

struct change {
    struct bytes name;
    int8_t type;
    /* NULL if the change is a deletion. */
    const struct alter_user_scram_credentials_request_upsertion *upsertion;
    struct scram_credential credential;
    struct alter_user_scram_credentials_response_result *result;
};

struct alteration {
    struct metadata_change metadata;
    struct request *rq;
    struct change *changes; /* sorted by name and mechanism */
    int32_t count;
};

static int compare_changes(const void *left, const void *right)
{
    const struct change *a = left, *b = right;
    int order = bytes_compare(a->name, b->name);

    return order != 0 ? order : a->type - b->type;
}

/* Sets the error in the user's result, unless the result already has one. */
static void refuse(const struct change *c, enum kafka_error error, const char *message)
{
    if (c->result->error_code == KAFKA_NONE) {
        c->result->error_code = error;
        c->result->error_message = bytes_of(message);
    }
}

static void prepare(struct change *c)
{
    const struct alter_user_scram_credentials_request_upsertion *u = c->upsertion;
    enum sasl_mechanism mechanism = scram_mechanism(c->type);

    if (c->name.len == 0) {
        refuse(c, KAFKA_UNACCEPTABLE_CREDENTIAL, "Username must not be empty");
    } else if (mechanism == SASL_MECHANISM_COUNT) {
        refuse(c, KAFKA_UNSUPPORTED_SASL_MECHANISM, "Unknown SCRAM mechanism");
    } else if (u == NULL) {
        return;
    } else if (u->iterations < SCRAM_ITERATIONS_MIN || u->iterations > SCRAM_ITERATIONS_MAX) {
        refuse(c, KAFKA_UNACCEPTABLE_CREDENTIAL,
               u->iterations < SCRAM_ITERATIONS_MIN ? "Too few iterations" : "Too many iterations");
    } else if (!scram_user_name_is_valid(c->name)) {
        refuse(c, KAFKA_UNACCEPTABLE_CREDENTIAL, "The user name is too long or is not text.");
    } else if (u->salt.len == 0 || u->salt.len > SCRAM_SALT_BYTES_MAX ||
               u->salted_password.len == 0) {
        refuse(c, KAFKA_UNACCEPTABLE_CREDENTIAL,
               "The salt is empty or too long, or the salted password is empty.");
    } else {
        c->credential = (struct scram_credential){.salt = u->salt, .iterations = u->iterations};
        if (scram_keys_from_salted(mechanism, u->salted_password, &c->credential) != OK) {
            refuse(c, KAFKA_UNKNOWN_SERVER_ERROR, "The broker is out of memory.");
        }
    }
}

struct user_removal {
    const struct alteration *alteration;
    const struct image *draft;
};

/* Does the request delete a credential of this user, and leave none? */
static bool is_removed(const void *context, struct bytes user)
{
    static const enum sasl_mechanism mechanisms[] = {SASL_SCRAM_SHA_256, SASL_SCRAM_SHA_512};
    const struct user_removal *r = context;
    bool has_lost_one = false;

    for (size_t i = 0; i < COUNT_OF(mechanisms); i++) {
        const struct change probe = {.name = user, .type = scram_type(mechanisms[i])};
        const struct change *c =
            bsearch(&probe, r->alteration->changes, (size_t)r->alteration->count, sizeof(probe),
                    compare_changes);
        bool is_changed = c != NULL && c->result->error_code == KAFKA_NONE;

        if (is_changed ? c->upsertion != NULL
                       : scram_user_stored(r->draft, user, probe.type) != NULL) {
            return false;
        }
        has_lost_one = has_lost_one || is_changed;
    }
    return has_lost_one;
}

static void decide(struct metadata *m, struct metadata_change *change)
{
    const struct alteration *a = CONTAINER_OF(change, struct alteration, metadata);
    const struct image *draft = metadata_draft(m);

    for (const struct change *c = a->changes; c < a->changes + a->count; c++) {
        if (c->upsertion == NULL && scram_user_stored(draft, c->name, c->type) == NULL) {
            refuse(c, KAFKA_RESOURCE_NOT_FOUND, "The user has no credential for this mechanism.");
        }
    }
    for (const struct change *c = a->changes; c < a->changes + a->count; c++) {
        struct remove_user_scram_credential_record removal = {.name = c->name,
                                                              .mechanism = c->type};

        if (c->result->error_code == KAFKA_NONE && c->upsertion == NULL) {
            metadata_put_record(m, &remove_user_scram_credential_record_message, &removal);
        } else if (c->result->error_code == KAFKA_NONE && a->rq->caller.is_node) {
            scram_user_put_initial(m, c->name, scram_mechanism(c->type), &c->credential);
        } else if (c->result->error_code == KAFKA_NONE) {
            scram_user_put(m, c->name, scram_mechanism(c->type), &c->credential);
        }
    }
    (void)access_keys_remove(m, is_removed, &(struct user_removal){a, draft});
}

static void decided(struct metadata_change *change)
{
    const struct alteration *a = CONTAINER_OF(change, struct alteration, metadata);

    for (int32_t i = 0; change->err != OK && i < a->count; i++) {
        refuse(&a->changes[i], metadata_error_of(change->err),
               "The change could not be written to the metadata log.");
    }
    request_release(a->rq);
}

static void collect(struct alteration *a, const struct alter_user_scram_credentials_request *in,
                    struct alter_user_scram_credentials_response *out)
{
    for (int32_t i = 0; i < in->deletions.len; i++) {
        a->changes[a->count++] = (struct change){.name = in->deletions.at[i].name,
                                                 .type = in->deletions.at[i].mechanism};
    }
    for (int32_t i = 0; i < in->upsertions.len; i++) {
        const struct alter_user_scram_credentials_request_upsertion *u = &in->upsertions.at[i];
        a->changes[a->count++] =
            (struct change){.name = u->name, .type = u->mechanism, .upsertion = u};
    }
    qsort(a->changes, (size_t)a->count, sizeof(*a->changes), compare_changes);
    out->results.len = 0;
    for (int32_t i = 0; i < a->count; i++) {
        struct change *c = &a->changes[i];

        out->results.len += i == 0 || !bytes_equal(c->name, c[-1].name);
        c->result = &out->results.at[out->results.len - 1];
        c->result->user = c->name;
        c->result->error_message = BYTES_NULL;
    }
}

void handle_alter_user_scram_credentials(struct request *rq,
                                         const struct alter_user_scram_credentials_request *in,
                                         struct alter_user_scram_credentials_response *out)
{
    int32_t count = in->deletions.len + in->upsertions.len;
    struct alteration *a = ARENA_NEW(rq->arena, struct alteration);
    struct change *changes = ARENA_ARRAY(rq->arena, struct change, count);
    bool allowed = access_cluster(rq, ACL_ALTER);

    out->results = alter_user_scram_credentials_response_results_new(rq->arena, count);
    if (a == NULL || changes == NULL || out->results.len == 0) {
        return;
    }
    *a = (struct alteration){
        .metadata = {.decide = decide, .done = decided}, .rq = rq, .changes = changes};
    collect(a, in, out);
    for (int32_t i = 0; i < count; i++) {
        if (!allowed) {
            refuse(&changes[i], KAFKA_CLUSTER_AUTHORIZATION_FAILED,
                   "Cluster authorization failed.");
        } else if (!image_allows(rq->image, FEATURE_LEVEL_1)) {
            refuse(&changes[i], KAFKA_UNSUPPORTED_VERSION,
                   "Cannot store SCRAM users: " FEATURE_LEVEL_ADVICE);
        } else if (count > CHANGES_MAX) {
            refuse(&changes[i], KAFKA_POLICY_VIOLATION, "The request has too many changes.");
        } else if (i > 0 && compare_changes(&changes[i], &changes[i - 1]) == 0) {
            refuse(&changes[i], KAFKA_DUPLICATE_RESOURCE,
                   "The request changes this credential more than once.");
        } else {
            prepare(&changes[i]);
        }
    }
    if (allowed) {
        request_hold(rq);
        audit_change_submit(rq, &a->metadata);
    }
}
