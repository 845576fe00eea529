/* tools/admin/min_isr.h: how many replicas of a topic must be in sync for producers with acks=all. */
#pragma once

#include "schema/describe_configs.h"
#include "schema/metadata.h"
#include "tools/cli/cli.h"

struct min_isr {
    struct describe_configs_response_results settings;
    int32_t next;
};

/* Reads the topics' min.insync.replicas with one request. If `behind` is true, skips the topics whose replicas are all in sync. */
struct min_isr min_isr_load(struct cli *c, const struct metadata_response_topics *topics,
                            bool behind);
/* Topics must be looked up in the order given to min_isr_load(). Returns 1 for a skipped topic, or if the request failed. */
int64_t min_isr_of(struct min_isr *m, struct bytes topic);
