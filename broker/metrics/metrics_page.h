/* broker/metrics/metrics_page.h: one page of metrics of this node, made while everybody goes on.
 *
 * docs/metrics.md lists the families. metrics_node.h writes those of the node as a whole.
 *
 * Those that begin with kafka_ have the names that dashboards and alerts for Kafka know. Lag is never negative, and is
 * not there where it cannot be known: the topic is gone, or is another one of the same name.
 */
#pragma once

#include "base/bytes.h"
#include "broker/core/core.h"

struct metrics_page;

/* Three released metrics break Prometheus's naming rules. A strict page passes `promtool check metrics`: it leaves out
 * weir_commit_us_total, which has a successor, and declares the two kafka_consumergroup_*_sum as untyped. */
enum metrics_names { METRICS_NAMES_ALL, METRICS_NAMES_STRICT };

/* On core 0. `done` is called there, in a later turn, unless the node ends before. ERR_NOMEM. */
enum err metrics_page_start(struct core *zero, enum metrics_names names,
                            void (*done)(void *context, struct metrics_page *page), void *context,
                            struct metrics_page **out);
/* When it is done. ERR_NOMEM: there is no text. */
enum err metrics_page_result(const struct metrics_page *page);
struct bytes metrics_page_text(const struct metrics_page *page);
/* It is done, or no core runs any more. */
void metrics_page_free(struct metrics_page *page);
