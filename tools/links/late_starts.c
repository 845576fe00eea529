/* tools/links/late_starts.c: compares the log starts of a link's mirrors with those that their leaders last saw on the source.
 *
 * The mirror's start is listed first. It follows the source's, so in the other order it could seem to be ahead.
 */
#include "tools/links/late_starts.h"

#include "tools/admin/cluster.h"

enum { ARENA_BYTES_MAX = 256 << 20 };

static bool is_checked(const struct cli *c, const struct describe_links_response_mirror *m)
{
    return link_command_covers(c, m->name) && !link_mirror_has_ended(m);
}

/* Returns the starts of all checked partitions, topic by topic. */
static struct cluster_offset *list_starts(struct cli *c, struct arena *arena,
                                          const struct describe_links_response_link *link,
                                          int32_t *count)
{
    int32_t total = 0;

    for (int32_t i = 0; i < link->mirrors.len; i++) {
        total += link->mirrors.at[i].partitions.len;
    }
    struct cluster_offset *starts = ARENA_ARRAY(arena, struct cluster_offset, total);

    for (int32_t i = 0; starts != NULL && i < link->mirrors.len; i++) {
        const struct describe_links_response_mirror *m = &link->mirrors.at[i];

        for (int32_t k = 0; k < m->partitions.len && is_checked(c, m); k++) {
            starts[(*count)++] = (struct cluster_offset){.topic = m->name,
                                                         .partition = k,
                                                         .leader = m->partitions.at[k].leader,
                                                         .at = CLUSTER_OFFSET_START};
        }
    }
    (void)cluster_offsets(c->client, arena, starts, *count, CLUSTER_READ_ALL);
    return starts;
}

static void warn(struct cli *c, const struct describe_links_response_mirror *m,
                 const struct cluster_offset *starts, int32_t count)
{
    int64_t missing = 0;
    bool is_known = true;

    for (int32_t i = 0; i < MIN(count, m->partitions.len); i++) {
        const int64_t source = m->partitions.at[i].source_start_offset;

        if (starts[i].error != KAFKA_NONE || (source < 0 && starts[i].offset > 0)) {
            is_known = false;
        } else if (source >= 0) {
            missing += MAX(starts[i].offset - source, (int64_t)0);
        }
    }
    if (missing > 0) {
        cli_note(c,
                 "warning: %.*s starts later than its source, and lacks %" PRId64
                 " offsets that the source still has\n  to copy them, delete the mirror "
                 "before the promotion",
                 BYTES_ARG(m->name), missing);
    } else if (!is_known) {
        cli_note(c,
                 "warning: cannot tell whether %.*s starts later than its source; 'weir link "
                 "verify' shows that",
                 BYTES_ARG(m->name));
    }
}

/* Warns if the mirror still has records that its source has deleted. `m` must have been fetched before `starts`. */
static void warn_kept(struct cli *c, const struct describe_links_response_mirror *m,
                      const struct cluster_offset *starts, int32_t count)
{
    int64_t kept = 0;

    for (int32_t i = 0; i < count; i++) {
        kept += starts[i].error != KAFKA_NONE
                    ? 0
                    : MAX(m->partitions.at[i].source_start_offset - starts[i].offset, (int64_t)0);
    }
    if (kept > 0) {
        cli_note(c,
                 "warning: %.*s still has %" PRId64
                 " offsets that its source has deleted\n  if they were erased on purpose, "
                 "trim it here too",
                 BYTES_ARG(m->name), kept);
    }
}

static bool describe(struct cli *c, struct arena *arena, struct describe_links_response *out)
{
    return link_query(c, arena, c->arguments[0], true, out) == OK &&
           out->error_code == KAFKA_NONE && out->links.len == 1;
}

/* The command's own requests report a link that cannot be described. */
void link_warn_late_starts(struct cli *c)
{
    struct describe_links_response before = {0}, rs = {0};
    struct metadata_response brokers;
    struct arena arena;
    int32_t count = 0;

    arena_init(&arena, ARENA_BYTES_MAX);
    (void)client_metadata(c->client, &arena, c->arguments, 0, &brokers);
    const struct cluster_offset *starts =
        describe(c, &arena, &before) ? list_starts(c, &arena, before.links.at, &count) : NULL;

    count = count > 0 && describe(c, &arena, &rs) ? count : 0;
    for (int32_t first = 0, end = 1; first < count; first = end++) {
        const struct describe_links_response_mirror *m =
            link_find_mirror(rs.links.at, starts[first].topic);

        while (end < count && starts[end].partition > 0) {
            end++;
        }
        warn_kept(c, link_find_mirror(before.links.at, starts[first].topic), starts + first,
                  end - first);
        if (m != NULL) {
            warn(c, m, starts + first, end - first);
        }
    }
    arena_deinit(&arena);
}
