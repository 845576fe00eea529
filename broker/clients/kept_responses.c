/* broker/clients/kept_responses.c: a list of responses, oldest first.
 *
 * The list is short and admin requests are rare, so every operation scans it.
 */
#include "broker/clients/kept_responses.h"

#include "base/mem.h"
#include "broker/core/core.h"

struct kept_response {
    struct list_link link; /* in core->kept_responses */
    int32_t node;
    uint64_t id;
    size_t len;
    uint8_t at[];
};

static struct kept_response *response_of(struct list_link *link)
{
    return CONTAINER_OF(link, struct kept_response, link);
}

static void make_room(struct list *all, size_t bytes)
{
    list_for_each (all, link) {
        bytes += response_of(link)->len;
    }
    while (all->len >= KEPT_RESPONSES_MAX || bytes > KEPT_RESPONSES_BYTES_MAX) {
        ASSERT(!list_empty(all));
        struct kept_response *oldest = response_of(list_take_first(all));

        bytes -= oldest->len;
        mem_free(oldest);
    }
}

void kept_responses_add(struct core *c, int32_t node, uint64_t id, struct bytes response)
{
    struct kept_response *r =
        response.len > KEPT_RESPONSES_BYTES_MAX ? NULL : mem_alloc(sizeof(*r) + response.len);

    if (r == NULL) {
        return;
    }
    *r = (struct kept_response){.node = node, .id = id, .len = response.len};
    memcpy(r->at, response.at, response.len);
    make_room(&c->kept_responses, r->len);
    list_add_last(&c->kept_responses, &r->link);
}

struct bytes kept_responses_find(const struct core *c, int32_t node, uint64_t id)
{
    list_for_each (&c->kept_responses, link) {
        const struct kept_response *r = response_of(link);

        if (r->node == node && r->id == id) {
            return (struct bytes){r->at, r->len};
        }
    }
    return BYTES_NULL;
}

void kept_responses_free(struct core *c)
{
    while (!list_empty(&c->kept_responses)) {
        mem_free(response_of(list_take_first(&c->kept_responses)));
    }
}
