/* broker/partition/remote_search.h: offsets by time in a tiered partition. On the partition's core.
 *
 * Both functions return true if they have finished, and otherwise call f->done() later. The caller keeps the partition until then.
 * At teardown a search is freed without touching `f`. f->err is ERR_AGAIN if `timeout_us` has passed or the node stops, and
 * ERR_NOT_LEADER if this replica no longer leads.
 */
#pragma once

#include "broker/partition/partition.h"

/* Like plog_find_start(), over both tiers. */
bool remote_search_start(struct partition *p, struct plog_find *f, uint64_t timeout_us);
/* Only waits until partition_remote_log() succeeds. It uses f->done and f->err. */
bool remote_search_await_log(struct partition *p, struct plog_find *f, uint64_t timeout_us);

/* The hooks of broker/core/module.h. Both must run before remote_cache_free(). */
void remote_searches_release(struct core *c);
void remote_searches_free(struct core *c);
