/* broker/security/tls_validation.c: builds the settings that a change would give, and validates each listener that it names.
 *
 * A validation owns all that its job reads, because its request may be freed while the job runs.
 */
#include "broker/security/tls_validation.h"

#include "base/mem.h"
#include "broker/config/listener_protocol.h"
#include "broker/core/node.h"
#include "broker/security/listener_tls.h"
#include "broker/security/node_tls.h"

#include <stdio.h>

enum { SETTINGS_BYTES_MAX = 16 << 20, REASON_BYTES = 512 };

struct validation {
    struct list_link link; /* in node_tls_validations() */
    struct core_job job;
    struct node *node;
    tls_validated *done;
    void *owner;
    const struct image *image;
    struct arena arena;
    struct config_view next;
    struct tls_pair current
        [LISTENER_COUNT_MAX]; /* the contexts of the listeners to validate; zero for the others */
    enum err err;
    char reason[REASON_BYTES];
};

static bool names_listener(struct own_configs puts, struct bytes listener)
{
    for (int32_t i = 0; i < puts.len; i++) {
        enum config_key key = config_listener_key(puts.at[i].key);

        if (config_is_general_tls(config_find(puts.at[i].key)) ||
            (listener_tls_reloads(key) &&
             listener_setting_is(puts.at[i].key, listener, BYTES_NULL, key))) {
            return true;
        }
    }
    return false;
}

static bool has_key(struct own_configs configs, struct bytes key)
{
    for (int32_t i = 0; i < configs.len; i++) {
        if (bytes_equal(configs.at[i].key, key)) {
            return true;
        }
    }
    return false;
}

static struct own_configs merge(struct own_configs old, struct own_configs puts,
                                struct arena *arena)
{
    struct image_config *at = ARENA_ARRAY(arena, struct image_config, old.len + puts.len);
    int32_t len = 0;

    for (int32_t i = 0; at != NULL && i < puts.len; i++) {
        if (puts.at[i].value.at != NULL) {
            at[len++] = (struct image_config){arena_copy(arena, puts.at[i].key),
                                              arena_copy(arena, puts.at[i].value)};
        }
    }
    for (int32_t i = 0; at != NULL && i < old.len; i++) {
        if (!has_key(puts, old.at[i].key)) {
            at[len++] = old.at[i];
        }
    }
    return (struct own_configs){at, len};
}

static void run(struct env_job *job)
{
    struct validation *v = CONTAINER_OF(job, struct validation, job.job);

    for (int i = 0; i < LISTENER_COUNT_MAX && v->err == OK; i++) {
        struct bytes listener = v->node->endpoints.listeners[i].name;

        if (v->current[i].server != NULL &&
            (v->err = node_tls_validate(v->node, v->image, &v->next, listener, v->current[i])) !=
                OK) {
            (void)snprintf(v->reason, sizeof(v->reason), "listener %.*s: %s", BYTES_ARG(listener),
                           err_reason());
        }
    }
}

static void validation_free(struct core *c, struct validation *v)
{
    list_remove(node_tls_validations(c), &v->link);
    for (int i = 0; i < LISTENER_COUNT_MAX; i++) {
        tls_context_unref(v->current[i].server);
        tls_context_unref(v->current[i].client);
    }
    image_unref(v->image);
    arena_deinit(&v->arena);
    mem_free(v);
}

static void finished(struct core *c, struct core_job *job)
{
    struct validation *v = CONTAINER_OF(job, struct validation, job);

    v->done(v->owner, v->err, v->reason);
    validation_free(c, v);
}

enum err tls_validation_start(struct core *c, struct own_configs puts, tls_validated *done,
                              void *owner)
{
    const struct endpoints *at = &c->node->endpoints;

    if (node_tls_validations(c)->len >= TLS_VALIDATIONS_MAX) {
        return fail(ERR_LIMIT, "too many changes of TLS settings are being validated");
    }
    struct validation *v = mem_zalloc(1, sizeof(*v));
    if (v == NULL) {
        return fail(ERR_NOMEM, "out of memory for a change of TLS settings");
    }
    list_add_last(node_tls_validations(c), &v->link);
    arena_init(&v->arena, SETTINGS_BYTES_MAX);
    v->node = c->node;
    v->done = done;
    v->owner = owner;
    v->image = image_ref(c->image);
    v->next = config_view_of(c->config, v->image);
    v->next.broker = merge(v->next.broker, puts, &v->arena);
    if (v->arena.exhausted) {
        validation_free(c, v);
        return fail(ERR_NOMEM, "out of memory for a change of TLS settings");
    }
    for (int i = 0; i < at->count + at->count_controllers; i++) {
        struct tls_pair pair = node_tls_pair(c, at->listeners[i].name);

        if (pair.server != NULL && names_listener(puts, at->listeners[i].name)) {
            v->current[i].server = tls_context_ref(pair.server);
            v->current[i].client = pair.client == NULL ? NULL : tls_context_ref(pair.client);
        }
    }
    v->job = (struct core_job){.job = {.run = run, .home = c->poller}, .done = finished};
    env_job_submit(c->env, node_tls_waiting_lane(c->node), &v->job.job);
    return OK;
}

void tls_validations_free(struct core *c)
{
    list_for_each (node_tls_validations(c), link) {
        validation_free(c, CONTAINER_OF(link, struct validation, link));
    }
}
