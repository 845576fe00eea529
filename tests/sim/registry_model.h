/* tests/sim/registry_model.h: concurrent clients of the schema registry, and what they must see.
 *
 * Each request goes to a random broker. The clients register versions of shared subjects, register and delete subjects of their own,
 * import schemas with high ids, and look up what was acknowledged to any of them.
 *
 * CHECKED  An acknowledged id resolves to the same text on every broker, and never gets "not found". No id is given twice, even
 *          after hard deletes and imports. A subject's versions have no gaps, and each is compatible with the one before.
 *          Once the cluster has a link, new ids come from its own range.
 */
#pragma once

#include "tests/sim/cluster_stage.h"

struct registry_model;

/* Starts the clients. They log in as s->user. */
struct registry_model *registry_model_new(struct cluster_stage *s);
/* The cluster has committed a link. */
void registry_model_note_link(struct registry_model *m);
/* Stops the clients from starting new requests. */
void registry_model_stop(struct registry_model *m);
/* Runs the simulation until that many more schemas have been acknowledged. There must be no faults. */
void registry_model_await(struct registry_model *m, int count);
/* Reads everything from every broker. All must be up, and the clients stopped. */
void registry_model_verify(struct registry_model *m);
void registry_model_free(struct registry_model *m);
