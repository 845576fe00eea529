/* broker/links/source_ids.c: the probe and the listing.
 *
 * The blocks of this cluster's registry always count, because the source's next id is probably close to one that was copied.
 */
#include "broker/links/source_ids.h"

#include "base/mem.h"
#include "broker/image/schema_ids.h"
#include "broker/links/schema_copy.h"
#include "protocol/registry/client/registry_call.h"
#include "protocol/registry/client/registry_version.h"
#include "schema/apis.h"
#include "schema/registry_request.h"

enum {
    BLOCKS_US =
        5 * US_PER_S, /* how long this registry's blocks are used if the source lists none */
    LISTING_INTERVAL_US = 20 * US_PER_MS, /* limits the load on the source's controller */
    BLOCKS_MAX = 1 << 14,                 /* of each registry */
    PROBE_BYTES_MAX = 8 << 20,
};

void source_ids_init(struct source_ids *s, struct core *core, source_ids_report *report)
{
    *s = (struct source_ids){.core = core, .report = report};
    arena_init(&s->arena, PROBE_BYTES_MAX);
}

void source_ids_deinit(struct source_ids *s)
{
    outbound_cancel(&s->call);
    arena_deinit(&s->arena);
    mem_free(s->blocks.hashes.at);
}

/* ---- probing ---- */

static void probe_ended(struct outbound_call *call, enum err e)
{
    struct source_ids *s = CONTAINER_OF(call, struct source_ids, call);

    ASSERT(s->state == SOURCE_IDS_PROBING);
    s->state = SOURCE_IDS_IDLE;
    if (e == OK || e == ERR_UNSUPPORTED) {
        s->kind = e == OK && schema_source_is_weir(&s->probe_response) ? SOURCE_WEIR : SOURCE_OTHER;
    } else {
        s->report(s, SOURCE_IDS_UNANSWERED);
    }
    arena_reset(&s->arena);
}

/* Uses the fetcher's connection, which is idle while its response waits. */
void source_ids_probe(struct source_ids *s, const struct mirror_fetcher *f)
{
    s->state = SOURCE_IDS_PROBING;
    s->call = schema_source_probe(&s->probe_request, &s->probe_response);
    s->call.channel = f->channel;
    s->call.arena = &s->arena;
    s->call.done = probe_ended;
    outbound_start(f->client->source, f->broker, &s->call);
}

/* ---- listing ---- */

static void add_block(struct source_ids *s, int32_t block)
{
    if (s->blocks.hashes.len < 2 * BLOCKS_MAX && !id_set_has(&s->blocks, (uint64_t)block)) {
        id_set_add(&s->blocks, (uint64_t)block);
    }
}

/* `listed` is the source's JSON array of blocks, or NULL. */
static void renew_blocks(struct source_ids *s, const struct json_node *listed)
{
    const struct schema_store *store = image_schemas(s->core->image);
    int32_t block = 0;

    s->blocks.hashes.len = 0;
    s->blocks_asked_at = listed != NULL ? s->asked_at : 0;
    s->blocks_until_us = listed != NULL ? 0 : s->core->now_us + BLOCKS_US;
    for (size_t i = 0; listed != NULL && i < (size_t)listed->count; i++) {
        if (registry_json_number(&listed->items[i], 0, &block)) {
            add_block(s, block);
        }
    }
    for (int32_t i = 0; i < schema_store_schema_count(store); i++) {
        add_block(s, schema_store_schema_at(store, i).id / SCHEMA_BLOCK_IDS);
    }
}

/* A source of an older release has no such list. */
static void listing_ended(struct outbound_call *call, enum err e)
{
    struct source_ids *s = CONTAINER_OF(call, struct source_ids, call);
    struct registry_call reply = {.status = s->list_response.status, .text = s->list_response.body};

    ASSERT(s->state == SOURCE_IDS_LISTING);
    s->state = SOURCE_IDS_IDLE;
    if (e == OK && reply.status >= REGISTRY_SERVER_ERROR) {
        s->report(s, SOURCE_IDS_REGISTRY_FAILED);
    } else if (e == OK || e == ERR_UNSUPPORTED) {
        const bool is_list = e == OK && reply.status == REGISTRY_OK &&
                             registry_parse_reply(&s->arena, &reply) == OK &&
                             reply.json->kind == JSON_KIND_ARRAY;

        if (is_list) {
            s->report(s, SOURCE_IDS_LISTED);
        }
        renew_blocks(s, is_list ? reply.json : NULL);
    } else {
        s->report(s, SOURCE_IDS_UNANSWERED);
    }
    arena_reset(&s->arena);
}

void source_ids_list(struct source_ids *s, const struct mirror_fetcher *f)
{
    if (s->core->now_us < s->next_listing_us) {
        return;
    }
    s->state = SOURCE_IDS_LISTING;
    s->asked_at = f->client->mirrors->responses;
    s->next_listing_us = s->core->now_us + LISTING_INTERVAL_US;
    s->list_request = (struct registry_request_request){
        .method = BYTES("GET"),
        .target = arena_format(&s->arena, "/weir/id-blocks?limit=%d", BLOCKS_MAX),
        .body = BYTES("")};
    s->call = (struct outbound_call){.api = API_REGISTRY_REQUEST,
                                     .channel = f->channel,
                                     .in = &s->list_request,
                                     .out = &s->list_response,
                                     .arena = &s->arena,
                                     .done = listing_ended};
    outbound_start(f->client->source, f->broker, &s->call);
}

void source_ids_guess(struct source_ids *s)
{
    if (s->core->now_us >= s->blocks_until_us) {
        renew_blocks(s, NULL);
    }
}

bool source_ids_are_current(const struct source_ids *s, const struct mirror_partition *m)
{
    return s->core->now_us < s->blocks_until_us || s->blocks_asked_at >= m->seen_response;
}

bool source_ids_may_have(const struct source_ids *s, const struct wire_field *field)
{
    const uint64_t block = (uint64_t)field->id / SCHEMA_BLOCK_IDS;

    return !field->has_guid &&
           (block == 0 || id_set_has(&s->blocks, block) || id_set_has(&s->blocks, block - 1));
}
