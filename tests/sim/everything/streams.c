/* tests/sim/everything/streams.c: the Kafka Streams application of streams_app.h, with its checks.
 *
 * It starts once the feature level allows streams groups, so the broker creates its internal topics during the faults.
 */
#include "broker/core/node.h"
#include "tests/sim/everything/world.h"
#include "tests/sim/streams_app.h"

struct streams {
    struct streams_app *app; /* NULL until the application starts */
    int64_t session_ms;
};

static void draw(struct world *w, void *state)
{
    static const char *const settings[] = {STREAMS_APP_SETTINGS};
    struct streams *s = state;

    for (size_t i = 0; i < COUNT_OF(settings); i += 2) {
        world_setting(w, settings[i], settings[i + 1]);
    }
    s->session_ms = world_pick(w, "streams_session_ms", 6000, 20000);
    world_setting(w, "group.streams.session.timeout.ms", world_number(w, s->session_ms));
}

static void set_up(struct world *w, void *state)
{
    (void)state;
    script_create(
        w->admin,
        &(struct script_topic){
            STREAMS_APP_SOURCE, STREAMS_APP_PARTITIONS, {SCRIPT_SPREAD}, w->replicas, {NULL}});
}

static void act(struct world *w, void *state)
{
    struct streams *s = state;
    int broker = world_any_broker(w);

    if (s->app == NULL && world_is_up(w, broker) &&
        image_allows(node_core(w->cluster.brokers[broker].node, 0)->image, FEATURE_LEVEL_4)) {
        s->app =
            streams_app_new(&(struct streams_app_options){.sim = w->sim,
                                                          .seed = w->run->seed,
                                                          .server_count = w->cluster.count,
                                                          .replicas = (int16_t)w->replicas,
                                                          .session_ms = s->session_ms,
                                                          .user = world_user(w, WORLD_APP),
                                                          .may_lack_memory = w->floods_memory});
    }
}

static void calm(struct world *w, void *state)
{
    const struct streams *s = state;

    (void)w;
    if (s->app != NULL) {
        streams_app_calm(s->app);
    }
}

static const char *pending(struct world *w, void *state)
{
    const struct streams *s = state;

    (void)w;
    return s->app == NULL ? NULL : streams_app_pending(s->app);
}

static void release(struct world *w, void *state)
{
    const struct streams *s = state;

    (void)w;
    if (s->app != NULL) {
        streams_app_free(s->app);
    }
}

const struct part streams_part = {.state_bytes = sizeof(struct streams),
                                  .draw = draw,
                                  .set_up = set_up,
                                  .act = act,
                                  .calm = calm,
                                  .pending = pending,
                                  .free = release};
