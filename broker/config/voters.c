/* broker/config/voters.c: parses controller.quorum.voters.
 *
 * ORDER    The list is sorted by node id, so that all nodes agree on which node founds the cluster, and derive the same cluster id.
 */
#include "broker/config/voters.h"

#include "broker/config/config_value.h"

#include <stdio.h>

struct reading {
    struct voters *out;
    enum err err;
};

static enum err parse(struct bytes element, struct node_voter *out)
{
    ptrdiff_t at = bytes_find(element, '@');
    struct bytes host = bytes_slice(element, (size_t)(at + 1), element.len);
    int64_t id = -1;

    if (at <= 0 || bytes_to_i64(bytes_slice(element, 0, (size_t)at), &id) != OK || id < 0 ||
        id > INT32_MAX || !config_take_port(&host, &out->at.port) || out->at.port == 0 ||
        host.len == 0 || bytes_to_cstr(host, out->at.host, sizeof(out->at.host)) != OK) {
        return fail(ERR_USAGE,
                    "controller.quorum.voters: %.*s is not valid: write id@host:port, as in "
                    "1@localhost:9093",
                    BYTES_ARG(bytes_slice(element, 0, ENV_HOST_BYTES)));
    }
    out->node = (int32_t)id;
    return OK;
}

static void add(void *context, struct bytes element)
{
    struct reading *r = context;
    struct voters *v = r->out;
    struct node_voter one = {0};
    int at = v->count;

    r->err = r->err == OK ? parse(element, &one) : r->err;
    if (r->err == OK && v->count == VOTER_COUNT_MAX) {
        r->err = fail(ERR_USAGE,
                      "controller.quorum.voters names more than %d nodes: three or five are "
                      "enough, the others are brokers only",
                      VOTER_COUNT_MAX);
    }
    while (r->err == OK && at > 0 && v->at[at - 1].node >= one.node) {
        at--;
        if (v->at[at].node == one.node) {
            r->err = fail(ERR_USAGE, "controller.quorum.voters names node %d twice", one.node);
        }
    }
    if (r->err == OK) {
        memmove(&v->at[at + 1], &v->at[at], (size_t)(v->count - at) * sizeof(v->at[0]));
        v->at[at] = one;
        v->count++;
    }
}

enum err config_voters(const struct config *c, struct voters *out)
{
    struct reading r = {.out = out};

    *out = (struct voters){0};
    config_list_each(config_text(c, CONFIG_CONTROLLER_QUORUM_VOTERS), add, &r);
    return r.err;
}

struct uuid voters_cluster_id(const struct node_voter *voters, int count)
{
    uint64_t high = 1, low = 2;

    for (int i = 0; i < count; i++) {
        char text[ENV_HOST_BYTES + 32];
        int len = snprintf(text, sizeof(text), "%" PRId32 "@%s:%u", voters[i].node,
                           voters[i].at.host, (unsigned)voters[i].at.port);
        struct bytes b = {(const uint8_t *)text, (size_t)len};
        high = bytes_hash(b, high);
        low = bytes_hash(b, low);
    }
    return uuid_random(high, low);
}

bool voters_name_others(const struct node_voter *voters, int count, int32_t self)
{
    for (int i = 0; i < count; i++) {
        if (voters[i].node != self) {
            return true;
        }
    }
    return false;
}

/* ---- addresses ---- */

struct addresses {
    const char *setting;
    struct env_endpoint *at;
    int count;
    enum err err;
};

static void add_address(void *context, struct bytes element)
{
    struct addresses *s = context;
    struct bytes host = element;
    struct env_endpoint one = {.port = 0};

    if (s->err != OK) {
        return;
    }
    if (!config_take_port(&host, &one.port) || one.port == 0 || host.len == 0 ||
        bytes_to_cstr(host, one.host, sizeof(one.host)) != OK) {
        s->err = fail(ERR_USAGE, "%s: %.*s is not an address: write host:port", s->setting,
                      BYTES_ARG(bytes_slice(element, 0, ENV_HOST_BYTES)));
    } else if (s->count == SEED_COUNT_MAX) {
        s->err = fail(ERR_USAGE, "%s names more than %d addresses", s->setting, SEED_COUNT_MAX);
    } else {
        s->at[s->count++] = one;
    }
}

enum err config_addresses(const struct config *c, enum config_key key,
                          struct env_endpoint out[SEED_COUNT_MAX], int *count)
{
    struct addresses s = {.setting = config_info(key)->name, .at = out};

    config_list_each(config_text(c, key), add_address, &s);
    *count = s.count;
    return s.err;
}
