/* tests/sim/everything/registry.c: clients register, delete, import and look up schemas.
 *
 * CHECKED  See tests/sim/registry_model.h. Below feature level 2 their requests are refused.
 */
#include "broker/image/image_records.h"
#include "tests/sim/everything/replicas.h"
#include "tests/sim/registry_model.h"

struct registry {
    struct registry_model *model;
};

static void start(struct world *w, void *state)
{
    ((struct registry *)state)->model = registry_model_new(&w->cluster);
}

static void act(struct world *w, void *state)
{
    const struct image *image = replicas_image(w);

    if (image != NULL && image_record_count(image, RECORDS_LINK) > 0) {
        registry_model_note_link(((struct registry *)state)->model);
    }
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
                                   .act = act,
                                   .quiet = quiet,
                                   .verify = verify,
                                   .free = release};
