/* broker/links/source_ids.h: learns which schema ids a link's source may use, so that a mirror need not look up all binary data.
 *
 * A *probe* finds out whether the source has a built-in registry. A *listing* reads that registry's blocks of ids. One of them runs at a
 * time, on the connection of a fetcher whose response waits. OWNER: the fetcher's core.
 */
#pragma once

#include "broker/links/id_set.h"
#include "broker/links/mirror_internal.h"
#include "protocol/registry/wire_format.h"
#include "schema/api_versions.h"
#include "schema/registry_request.h"

enum source_ids_outcome { SOURCE_IDS_LISTED, SOURCE_IDS_REGISTRY_FAILED, SOURCE_IDS_UNANSWERED };

struct source_ids;
/* Called for a request that has one of these outcomes. */
typedef void source_ids_report(struct source_ids *s, enum source_ids_outcome outcome);

struct source_ids {
    enum { SOURCE_IDS_IDLE, SOURCE_IDS_PROBING, SOURCE_IDS_LISTING } state;
    enum { SOURCE_UNKNOWN, SOURCE_WEIR, SOURCE_OTHER } kind;

    /* Private from here on. */
    struct core *core;
    source_ids_report *report;
    struct outbound_call call;
    struct arena arena;
    struct api_versions_request probe_request;
    struct api_versions_response probe_response;
    struct registry_request_request list_request;
    struct registry_request_response list_response;
    uint64_t asked_at; /* mirror_core.responses when the last listing began */
    uint64_t next_listing_us;
    struct id_set blocks;
    uint64_t blocks_asked_at; /* if the source has listed them; otherwise 0 */
    uint64_t blocks_until_us; /* if the source has not listed them */
};

void source_ids_init(struct source_ids *s, struct core *core, source_ids_report *report);
void source_ids_deinit(struct source_ids *s);

/* Both need the state SOURCE_IDS_IDLE. A listing does not start if the last one began a moment ago. */
void source_ids_probe(struct source_ids *s, const struct mirror_fetcher *f);
void source_ids_list(struct source_ids *s, const struct mirror_fetcher *f);
/* Uses only this registry's blocks for a few seconds, for a source that cannot be asked. */
void source_ids_guess(struct source_ids *s);

/* Are the blocks recent enough for the partition's current records? */
bool source_ids_are_current(const struct source_ids *s, const struct mirror_partition *m);
/* Is the id in a block that either registry uses, or will use next? */
bool source_ids_may_have(const struct source_ids *s, const struct wire_field *field);
