/* broker/handlers/remove_remote_folder.c: RemoveRemoteFolder, one of Weir's own requests: the controller forgets an emptied folder.
 *
 * A folder that is unknown or not deleted stays as it is, so the request may be repeated.
 */
#include "schema/remove_remote_folder.h"
#include "broker/handlers/handler.h"

#include "broker/image/image_records.h"

struct removal {
    struct metadata_change change;
    struct request *rq;
    const struct remove_remote_folder_request *in;
    struct remove_remote_folder_response *out;
};

static void decide(struct metadata *m, struct metadata_change *change)
{
    const struct remove_remote_folder_request *in =
        CONTAINER_OF(change, struct removal, change)->in;
    const struct remote_folder_record *folder = image_record_find(
        metadata_draft(m), RECORDS_REMOTE_FOLDER,
        &(struct remote_folder_record){.topic_id = in->topic_id, .generation = in->generation});

    if (folder != NULL && folder->deleted) {
        metadata_put_record(m, &remove_remote_folder_record_message,
                            &(struct remove_remote_folder_record){.topic_id = in->topic_id,
                                                                  .generation = in->generation});
    }
}

static void done(struct metadata_change *change)
{
    struct removal *r = CONTAINER_OF(change, struct removal, change);

    r->out->error_code = metadata_error_of(change->err);
    request_release(r->rq);
}

void handle_remove_remote_folder(struct request *rq, const struct remove_remote_folder_request *in,
                                 struct remove_remote_folder_response *out)
{
    struct removal *r = ARENA_NEW(rq->arena, struct removal);

    if (r != NULL) {
        *r = (struct removal){
            .change = {.decide = decide, .done = done}, .rq = rq, .in = in, .out = out};
        request_hold(rq);
        metadata_submit(rq->core, &r->change);
    }
}
