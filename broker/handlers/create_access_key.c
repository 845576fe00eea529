/* broker/handlers/create_access_key.c: CreateAccessKey, one of Weir's own requests.
 *
 * A key is never replaced: a request with a known id succeeds only if it repeats the one that stored the key.
 */
#include "schema/create_access_key.h"
#include "broker/handlers/handler.h"

#include "base/crypto.h"
#include "broker/security/access_keys.h"
#include "broker/security/audit_change.h"
#include "broker/security/scram_users.h"

enum { KEY_ID_BYTES_MIN = 16, SECRET_BYTES_MIN = 32, KEY_PART_BYTES_MAX = 128 };

struct creation {
    struct metadata_change change;
    struct request *rq;
    struct access_key_record key;
};

static void refuse(const struct request *rq, enum kafka_error error, struct bytes message)
{
    struct create_access_key_response *out = rq->out;

    out->error_code = error;
    out->error_message = message;
}

static void decide_key(struct metadata *m, struct metadata_change *change)
{
    struct creation *c = CONTAINER_OF(change, struct creation, change);
    const struct image *draft = metadata_draft(m);
    const struct access_key_record *old = image_access_key(draft, c->key.key_id);

    if (!image_allows(draft, FEATURE_LEVEL_4)) {
        refuse(c->rq, KAFKA_UNSUPPORTED_VERSION,
               BYTES("Cannot store access keys: " FEATURE_LEVEL_ADVICE "."));
    } else if (old != NULL) {
        if (!bytes_equal(old->principal, c->key.principal) ||
            !crypto_equal(old->secret, c->key.secret)) {
            refuse(c->rq, KAFKA_DUPLICATE_RESOURCE, BYTES("Another key has this id."));
        }
    } else if (image_record_count(draft, RECORDS_ACCESS_KEY) >= ACCESS_KEYS_MAX ||
               access_keys_count(draft, access_key_user(&c->key)) >= ACCESS_KEYS_PER_USER_MAX) {
        refuse(c->rq, KAFKA_POLICY_VIOLATION,
               arena_format(c->rq->arena,
                            "A user can have at most %d access keys, and a cluster %d. Delete one "
                            "that is no longer used.",
                            ACCESS_KEYS_PER_USER_MAX, ACCESS_KEYS_MAX));
    } else {
        c->key.created_ms = metadata_core(m)->wall_ms;
        metadata_put_record(m, &access_key_record_message, &c->key);
    }
}

static void decided(struct metadata_change *change)
{
    const struct creation *c = CONTAINER_OF(change, struct creation, change);

    if (change->err != OK) {
        refuse(c->rq, metadata_error_of(change->err),
               BYTES("The change could not be written to the metadata log."));
    }
    request_release(c->rq);
}

static bool is_key_id(struct bytes id)
{
    for (size_t i = 0; i < id.len; i++) {
        if (!((id.at[i] >= 'A' && id.at[i] <= 'Z') || (id.at[i] >= '0' && id.at[i] <= '9'))) {
            return false;
        }
    }
    return id.len >= KEY_ID_BYTES_MIN && id.len <= KEY_PART_BYTES_MAX;
}

static bool is_secret(struct bytes secret)
{
    for (size_t i = 0; i < secret.len; i++) {
        if (secret.at[i] <= ' ' || secret.at[i] > '~') {
            return false;
        }
    }
    return secret.len >= SECRET_BYTES_MIN && secret.len <= KEY_PART_BYTES_MAX;
}

void handle_create_access_key(struct request *rq, const struct create_access_key_request *in,
                              struct create_access_key_response *out)
{
    struct creation *c = ARENA_NEW(rq->arena, struct creation);
    struct bytes principal =
        arena_format(rq->arena, ACCESS_KEY_USER_PREFIX "%.*s", BYTES_ARG(in->user));

    (void)out;
    if (c == NULL || principal.at == NULL) {
        return;
    }
    if (in->user.len == 0 || !scram_user_name_is_valid(in->user)) {
        refuse(rq, KAFKA_UNACCEPTABLE_CREDENTIAL,
               BYTES("The user name is empty, too long, or not text."));
        return;
    }
    if (!is_key_id(in->key_id) || !is_secret(in->secret)) {
        refuse(rq, KAFKA_UNACCEPTABLE_CREDENTIAL,
               BYTES("A key id has 16 to 128 capital letters and digits, and a secret 32 to 128 "
                     "printable characters."));
        return;
    }
    *c = (struct creation){
        .change = {.decide = decide_key, .done = decided, .confirms = true},
        .rq = rq,
        .key = {.key_id = in->key_id, .principal = principal, .secret = in->secret}};
    request_hold(rq);
    audit_change_submit(rq, &c->change);
}
