/* broker/queues/share_holders.c: the table of the holders of locks.
 *
 * Each holder lists its spans, so releasing its locks costs nothing for the spans of other holders.
 */
#include "broker/queues/share_holders.h"

#include "base/mem.h"

bool share_holder_is(const struct share_member *m, struct share_holder_name name)
{
    return m->is_attempt == name.is_attempt &&
           bytes_equal((struct bytes){m->id, m->id_len}, name.id);
}

static bool has_name(const struct map_link *link, const void *name)
{
    return share_holder_is(CONTAINER_OF(link, const struct share_member, link),
                           *(const struct share_holder_name *)name);
}

struct share_member *share_holder_find(const struct share_spans *s, struct share_holder_name name)
{
    struct map_link *link = map_find(&s->members, bytes_hash(name.id, s->seed), has_name, &name);

    return link == NULL ? NULL : CONTAINER_OF(link, struct share_member, link);
}

static struct share_member *member_new(struct share_spans *s, struct share_holder_name name,
                                       struct bytes client_id)
{
    struct share_member *m = mem_counted_alloc(s->memory, sizeof(*m) + name.id.len);

    if (m == NULL) {
        return NULL;
    }
    m->is_attempt = name.is_attempt;
    m->id_len = name.id.len;
    if (m->id_len > 0) {
        memcpy(m->id, name.id.at, m->id_len);
    }
    m->client_id[0] = '-';
    for (size_t i = 0; i < MIN(client_id.len, (size_t)SHARE_CLIENT_ID_BYTES_MAX); i++) {
        uint8_t c = client_id.at[i];

        m->client_id[i] = (char)(c > ' ' && c <= '~' && c != ',' ? c : '_');
    }
    map_add(&s->members, bytes_hash(name.id, s->seed), &m->link);
    return m;
}

bool share_holder_take(struct share_spans *s, struct share_span *span,
                       struct share_holder_name name, struct bytes client_id)
{
    struct share_member *m = share_holder_find(s, name);

    ASSERT(span->member == NULL);
    if (m == NULL && (m = member_new(s, name, client_id)) == NULL) {
        s->failed = true;
        return false;
    }
    span->member = m;
    list_add_last(&m->spans, &span->held);
    return true;
}

void share_holder_give_back(struct share_spans *s, struct share_span *span)
{
    struct share_member *m = span->member;

    span->member = NULL;
    list_remove(&m->spans, &span->held);
    if (list_empty(&m->spans)) {
        map_remove(&s->members, &m->link);
        mem_counted_free(m);
    }
}
