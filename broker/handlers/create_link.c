/* broker/handlers/create_link.c: CreateLink, one of Weir's own requests.
 *
 * The controller only stores the link, because it may have no route to the source. The link's task then creates the mirrors.
 */
#include "schema/create_link.h"
#include "broker/handlers/handler.h"

#include "broker/controller/topic_plan.h"
#include "broker/links/failover_notes.h"
#include "broker/links/link_change.h"
#include "broker/security/owner.h"

static struct link_record record_of(const struct request *rq)
{
    const struct create_link_request *in = rq->in;

    return (struct link_record){.name = in->name,
                                .link_id = in->link_id,
                                .bootstrap_servers = in->bootstrap_servers,
                                .source_cluster_id = in->source_cluster_id,
                                .properties = in->properties,
                                .registry_url = in->registry_url,
                                .registry_properties = in->registry_properties,
                                .topics = in->topics,
                                .excluded_topics = in->excluded_topics,
                                .groups = in->groups,
                                .skipped_steps = in->skipped_steps,
                                .replication_factor = in->replication_factor,
                                .rate_limit = in->rate_limit,
                                .tiered = in->tiered,
                                .owner = owner_text(rq->arena, &rq->caller),
                                .paused = in->paused};
}

static void decide_create_link(struct metadata *m, struct link_change *c)
{
    const struct image *draft = metadata_draft(m);
    struct link_record link = record_of(c->rq);
    const struct link_record *named = image_link_by_name(draft, link.name);

    if (named != NULL && uuid_equal(named->link_id, link.link_id)) {
        return;
    }
    if (!image_allows(draft, FEATURE_LEVEL_3)) {
        link_change_refuse(c, KAFKA_INVALID_REQUEST,
                           BYTES("Cannot create a link: " FEATURE_LEVEL_ADVICE "."));
    } else if (named != NULL || image_link_by_id(draft, link.link_id) != NULL) {
        link_change_refuse(c, KAFKA_DUPLICATE_RESOURCE, BYTES("The link already exists."));
    } else if (image_record_count(draft, RECORDS_LINK) >= LINK_COUNT_MAX) {
        link_change_refuse(
            c, KAFKA_POLICY_VIOLATION,
            arena_format(c->rq->arena, "A cluster can have at most %d links.", LINK_COUNT_MAX));
    } else if (!c->rq->arena->exhausted) {
        link.created_ms = metadata_core(m)->wall_ms;
        link.failover_notes =
            image_allows(draft, FEATURE_LEVEL_8) ? FAILOVER_NOTES_HEAD : BYTES("");
        metadata_put_record(m, &link_record_message, &link);
    }
}

void handle_create_link(struct request *rq, const struct create_link_request *in,
                        struct create_link_response *out)
{
    const struct link_record link = record_of(rq);
    struct bytes unused;

    if (!topic_name_ok(in->name, rq->arena, &unused)) {
        out->error_message =
            BYTES("A link's name must have 1 to 249 ASCII letters, digits, '.', '_' or '-'.");
    } else if (uuid_is_zero(in->link_id)) {
        out->error_message = BYTES("The link's id must not be zero.");
    } else {
        out->error_message = link_check(rq->image, &link, rq->arena);
    }
    if (out->error_message.at != NULL) {
        out->error_code = KAFKA_INVALID_REQUEST;
        return;
    }
    link_change_submit((struct link_change){.rq = rq,
                                            .decide = decide_create_link,
                                            .error = &out->error_code,
                                            .message = &out->error_message});
}
