/* broker/handlers/delete_link.c: DeleteLink, one of Weir's own requests.
 *
 * The link's mirror records are deleted too, and a partition without a mirror record makes itself writable.
 */
#include "schema/delete_link.h"
#include "broker/handlers/handler.h"

#include "broker/links/link_change.h"
#include "broker/links/link_truncation.h"
#include "broker/links/unread_failover.h"
#include "broker/metadata/id_skip.h"

static void protect_groups(struct metadata *m, const struct link_record *link)
{
    for (int32_t i = 0; i < image_record_count(metadata_draft(m), RECORDS_MIRROR); i++) {
        const struct mirror_record *mirror = image_record_at(metadata_draft(m), RECORDS_MIRROR, i);

        if (uuid_equal(mirror->link_id, link->link_id)) {
            unread_failover_protect(m, link, mirror);
        }
    }
}

static void decide_delete_link(struct metadata *m, struct link_change *c)
{
    const struct delete_link_request *in = c->rq->in;
    const struct link_record *link = uuid_is_zero(in->link_id)
                                         ? link_change_find(m, c, in->name)
                                         : image_link_by_id(metadata_draft(m), in->link_id);

    if (link == NULL) {
        return;
    }
    const int32_t mirrors = link_count_read_only(metadata_draft(m), link);

    if (!bytes_equal(link->name, in->name)) {
        link_change_refuse(c, KAFKA_INVALID_REQUEST, BYTES("The id belongs to another link."));
    } else if (link_is_truncating(metadata_draft(m), link)) {
        link_change_refuse(c, KAFKA_POLICY_VIOLATION,
                           BYTES("A topic of the link is being truncated. Try again when it is no "
                                 "longer reversing, or delete it."));
    } else if (mirrors > 0 && !in->fail_over) {
        link_change_refuse(c, KAFKA_POLICY_VIOLATION,
                           arena_format(c->rq->arena,
                                        "The link has %d mirror topic(s). Promote them, fail them "
                                        "over or delete them first.",
                                        mirrors));
    } else if (link_change_is_settled(m, c, link) &&
               (mirrors == 0 || link_change_is_applied(m, c, link))) {
        protect_groups(m, link);
        metadata_store_old_reservations(m);
        metadata_put_record(m, &remove_link_record_message,
                            &(struct remove_link_record){.name = link->name});
        metadata_require_schema_range(m);
    }
}

void handle_delete_link(struct request *rq, const struct delete_link_request *in,
                        struct delete_link_response *out)
{
    (void)in;
    link_change_submit((struct link_change){.rq = rq,
                                            .decide = decide_delete_link,
                                            .error = &out->error_code,
                                            .message = &out->error_message});
}
