/* tests/sim/everything/link_schemas.h: schemas for the keys of a mirrored topic, so that the link copies them during the faults. */
#pragma once

#include "tests/sim/everything/world.h"

/* Sometimes registers a schema on the source, and returns a key with its id. Otherwise null. */
struct bytes link_schemas_key(struct world *w, struct script_client *source, const char *topic);
/* Checks that every schema that was copied has the source's id and text. */
void link_schemas_verify(const struct image *source, const struct image *target);
