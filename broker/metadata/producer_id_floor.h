/* broker/metadata/producer_id_floor.h: carries the range of used producer ids from one cluster to its restored successor. Core 0. */
#pragma once

#include "broker/metadata/metadata.h"

/* Returns an upper bound: every allocated producer id that this node knows of is below it. */
int64_t metadata_producer_id_end(const struct metadata *m);
/* Makes sure that no id below `floor` is allocated from now on. Call it inside decide(). */
void metadata_put_producer_id_floor(struct metadata *m, int64_t floor);
