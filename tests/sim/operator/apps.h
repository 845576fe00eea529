/* tests/sim/operator/apps.h: the applications: an idempotent and a transactional producer, which also register schemas, and a consumer.
 *
 * They tell the model what they send and what is acknowledged. They write only during these calls.
 */
#pragma once

#include "tests/sim/operator/model.h"

/* Starts or restarts the applications, which forget their producer ids and their schema. */
void apps_restart(struct estate *e);
/* Writes to all topics of the primary for about this long. Requests may fail. */
void apps_work(struct estate *e, int ms);
/* Writes until every partition has acknowledged a record. The seed fails if one does not. */
void apps_must_write(struct estate *e);
/* Like apps_must_write(), and waits until the consumer group has read from every partition. */
void apps_must_work(struct estate *e);
/* Begins a transaction, which the next call of apps_must_write() or apps_must_work() commits or
 * aborts. */
void apps_begin_transaction(struct estate *e);
/* Writes records with this schema to the topic PLAIN until one is acknowledged, and returns it. */
const struct model_record *apps_write_with(struct estate *e, struct model_schema schema);
/* Tries to write to all topics of a drill. No other cluster may ever serve these records. */
void apps_write_to_drill(struct estate *e, const struct site *drill);
