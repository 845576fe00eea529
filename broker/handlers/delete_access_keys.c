/* broker/handlers/delete_access_keys.c: DeleteAccessKeys, one of Weir's own requests.
 *
 * Every SQS request is verified against its node's newest image, so a key stops working as soon as a node has this change.
 */
#include "schema/delete_access_keys.h"
#include "broker/handlers/handler.h"

#include "broker/security/access_keys.h"
#include "broker/security/audit_change.h"

struct deletion {
    struct metadata_change change;
    struct request *rq;
};

static bool is_user(const void *wanted, struct bytes user)
{
    return bytes_equal(*(const struct bytes *)wanted, user);
}

static void decide_deletion(struct metadata *m, struct metadata_change *change)
{
    const struct request *rq = CONTAINER_OF(change, struct deletion, change)->rq;
    const struct delete_access_keys_request *in = rq->in;
    struct delete_access_keys_response *out = rq->out;
    const struct access_key_record *key = image_access_key(metadata_draft(m), in->key_id);

    if (in->user.at != NULL) {
        out->user = in->user;
        out->count = access_keys_remove(m, is_user, &in->user);
    } else if (key != NULL) {
        struct bytes user = arena_copy(rq->arena, access_key_user(key));

        out->user = user.at == NULL ? BYTES("") : user;
        out->count = 1;
        access_key_remove(m, in->key_id);
    }
    if (out->count == 0) {
        out->error_code = KAFKA_RESOURCE_NOT_FOUND;
        out->error_message = BYTES("There is no such access key.");
    }
}

static void decided(struct metadata_change *change)
{
    struct request *rq = CONTAINER_OF(change, struct deletion, change)->rq;
    struct delete_access_keys_response *out = rq->out;

    if (change->err != OK) {
        out->error_code = metadata_error_of(change->err);
        out->error_message = BYTES("The change could not be written to the metadata log.");
        out->count = 0;
    }
    request_release(rq);
}

void handle_delete_access_keys(struct request *rq, const struct delete_access_keys_request *in,
                               struct delete_access_keys_response *out)
{
    struct deletion *d = ARENA_NEW(rq->arena, struct deletion);

    if (d == NULL) {
        return;
    }
    if ((in->key_id.at == NULL) == (in->user.at == NULL)) {
        out->error_code = KAFKA_INVALID_REQUEST;
        out->error_message = BYTES("Specify either a key id or a user.");
        return;
    }
    *d = (struct deletion){.change = {.decide = decide_deletion, .done = decided, .confirms = true},
                           .rq = rq};
    request_hold(rq);
    audit_change_submit(rq, &d->change);
}
