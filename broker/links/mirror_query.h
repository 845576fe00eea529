/* broker/links/mirror_query.h: requests to the source about one partition, while its part of a fetch response waits.
 *
 * The first call sends the request and returns ERR_AGAIN. The fetcher is woken when the response is there, and the same call then
 * returns the result. Any other error has a reason for the status. A fetcher has one query at a time. On the partition's core.
 */
#pragma once

#include "broker/links/mirror_internal.h"

/* Sets *out to how long the source keeps tombstones, in milliseconds. INT64_MAX: it does not compact the topic. If the mirror's own
 * settings give a shorter time, or the source refuses to describe its settings, the mirror's settings apply. */
enum err mirror_query_retention(struct mirror_partition *m, int64_t *out);
/* Sets *out to the source's batches from `offset` on. They are not checked, and are valid until the next query. */
enum err mirror_query_batches(struct mirror_partition *m, int64_t offset, struct bytes *out);

bool mirror_query_is_pending(const struct mirror_fetcher *f);
/* Cancels and frees the fetcher's query, if it has one. */
void mirror_query_end(struct mirror_fetcher *f);
