/* tests/sim/everything/link_schemas.c: the schemas are in a context of their own, because the cluster has used low ids before the link.
 *
 * A long outage of the controller lets a record pass without its schema. So tests/unit/link_schemas_test.c checks their order.
 */
#include "tests/sim/everything/link_schemas.h"

#include "broker/image/schema_store.h"
#include "protocol/registry/client/registry_call.h"
#include "protocol/registry/client/registry_version.h"
#include "protocol/registry/wire_format.h"
#include "protocol/wire.h"
#include "schema/registry_request.h"

#define CONTEXT ".region"

struct bytes link_schemas_key(struct world *w, struct script_client *source, const char *topic)
{
    const struct registry_request_request in = {
        .method = BYTES("POST"),
        .target = bytes_of(world_text(w, "/subjects/:" CONTEXT ":%s-key/versions", topic)),
        .body = bytes_of(world_text(w, "{\"schema\":\"{\\\"type\\\":\\\"null\\\",\\\"n\\\":%d}\"}",
                                    (int)world_below(w, 50)))};
    struct registry_request_response out;
    int32_t id = 0;

    if (!world_chance(w, 30) || !script_try(source, 0, API_REGISTRY_REQUEST, &in, &out) ||
        out.status != REGISTRY_OK) {
        return BYTES_NULL;
    }
    struct registry_call reply = {.status = out.status, .text = out.body};
    uint8_t *key = arena_alloc(&w->scratch, WIRE_FORMAT_ID_BYTES);

    SCENARIO_CHECK(registry_parse_reply(&w->scratch, &reply) == OK &&
                       registry_json_number(json_tree_get(reply.json, "id"), 1, &id),
                   "a registration has no id: %.*s", BYTES_ARG(out.body));
    wire_store_u32(key + 1, (uint32_t)id);
    return (struct bytes){key, WIRE_FORMAT_ID_BYTES};
}

void link_schemas_verify(const struct image *source, const struct image *target)
{
    for (int32_t at = 0; at < schema_store_schema_count(image_schemas(target)); at++) {
        const struct stored_schema copy = schema_store_schema_at(image_schemas(target), at);
        struct stored_schema original;

        SCENARIO_CHECK(
            !bytes_equal(copy.context, BYTES(CONTEXT)) ||
                (schema_store_schema(image_schemas(source), copy.context, copy.id, &original) &&
                 bytes_equal(original.text, copy.text)),
            "the id %d means another schema on the source", copy.id);
    }
}
