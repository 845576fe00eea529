/* tools/links/stray_topics.c: compares the lists of topics of two clusters.
 *
 * The old cluster's link is described after its topics are listed, because it may be creating mirrors.
 */
#include "tools/links/stray_topics.h"

#include <stdlib.h>

static int compare_names(const void *a, const void *b)
{
    return bytes_compare(((const struct metadata_response_topic *)a)->name,
                         ((const struct metadata_response_topic *)b)->name);
}

static enum err list_sorted(struct cli *c, struct metadata_response *out)
{
    TRY(client_metadata(c->client, c->arena, NULL, 0, out));
    if (out->topics.len > 0) {
        qsort(out->topics.at, (size_t)out->topics.len, sizeof(*out->topics.at), compare_names);
    }
    return OK;
}

static bool has_topic(const struct metadata_response *m,
                      const struct metadata_response_topic *topic)
{
    return m->topics.len > 0 && bsearch(topic, m->topics.at, (size_t)m->topics.len, sizeof(*topic),
                                        compare_names) != NULL;
}

static bool is_copied(const struct describe_links_response *own, struct bytes name)
{
    const struct describe_links_response_mirror *m =
        own->links.len == 1 ? link_find_mirror(&own->links.at[0], name) : NULL;

    return m != NULL && !link_mirror_has_ended(m);
}

enum err stray_topics_find(struct cli *old, struct cli *new,
                           const struct alter_link_request *reverse,
                           const struct describe_links_response_link *forward,
                           struct stray_topics *out)
{
    struct metadata_response here, there;
    struct describe_links_response own;
    const bool has_patterns = reverse->topics.len > 0 || reverse->excluded_topics.len > 0;

    TRY(list_sorted(old, &here));
    TRY(list_sorted(new, &there));
    TRY(link_query(old, old->arena, forward->name, false, &own));
    *out = (struct stray_topics){
        .at = ARENA_ARRAY(old->arena, struct stray_topic, here.topics.len + 1)};
    if (out->at == NULL) {
        return fail(ERR_NOMEM, "out of memory");
    }
    for (int32_t i = 0; i < here.topics.len; i++) {
        const struct metadata_response_topic *topic = &here.topics.at[i];
        const bool is_on_both = has_topic(&there, topic);

        if (!topic->is_internal && !(is_on_both && has_patterns) &&
            link_find_mirror(forward, topic->name) == NULL && !is_copied(&own, topic->name)) {
            out->at[out->len++] = (struct stray_topic){topic->name, is_on_both};
        }
    }
    return OK;
}
