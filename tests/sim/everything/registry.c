/* tests/sim/everything/registry.c: clients register, delete, import and look up schemas.
 *
 * CHECKED  See tests/sim/registry_model.h. Below feature level 2 their requests are refused.
 */
#include "tests/sim/everything/world.h"
#include "tests/sim/registry_model.h"

struct registry {
    struct registry_model *model;
};

static void start(struct world *w, void *state)
{
    ((struct registry *)state)->model = registry_model_new(&w->cluster);
}

static void quiet(struct world *w, void *state)
{
    (void)w;
    registry_model_stop(((struct registry *)state)->model);
}

static void verify(struct world *w, void *state)
{
    (void)w;
    registry_model_verify(((struct registry *)state)->model);
}

static void release(struct world *w, void *state)
{
    (void)w;
    registry_model_free(((struct registry *)state)->model);
}

const struct part registry_part = {.state_bytes = sizeof(struct registry),
                                   .start = start,
                                   .quiet = quiet,
                                   .verify = verify,
                                   .free = release};
