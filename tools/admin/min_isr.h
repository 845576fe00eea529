/* tools/admin/min_isr.h: how many replicas of a topic must be in sync for producers with acks=all. */
#pragma once

#include "schema/describe_configs.h"
#include "schema/metadata.h"
#include "tools/cli/cli.h"

struct min_isr {
    struct describe_configs_response_results settings;
    int32_t next;
};

/* One question for all topics; `behind`: for those alone that have a replica that is not in sync. */
struct min_isr min_isr_ask(struct cli *c, const struct metadata_response_topics *topics,
                           bool behind);
/* Ask for topics in the order of min_isr_ask(). 1 for those that it left out, and when the cluster did not answer. */
int64_t min_isr_of(struct min_isr *m, struct bytes topic);
