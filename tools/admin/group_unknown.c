/* tools/admin/group_unknown.c: the messages about lag that could not be measured.
 *
 * One offline partition can affect thousands of groups, so at most GROUPS_NAMED_MAX groups are printed. A group's message gives the
 * cause only for its first affected partition.
 */
#include "tools/admin/group_unknown.h"

#include "tools/admin/group_text.h"

enum { GROUPS_NAMED_MAX = 10, PARTITIONS_NAMED_MAX = 100 };

struct gap {
    const char *measure;
    bool (*is_missing)(const struct group_offset *o);
};

static struct bytes cause_of(struct cli *c, const struct group_offset *o)
{
    if (o->lag > 0) {
        return BYTES(
            "its next record cannot be read, or has no timestamp\n  reading it needs Read on the "
            "topic");
    }
    if (client_is_denial(o->error)) {
        return BYTES(
            "this user may not describe the topic\n  an administrator can grant that with 'weir "
            "acl add'");
    }
    return arena_format(c->arena, "%s\n  'weir cluster health' shows which nodes are down",
                        o->error == KAFKA_LEADER_NOT_AVAILABLE ? "no leader responds"
                                                               : kafka_error_info(o->error)->name);
}

/* Prints one group's message. `first` is the index of its first affected partition. */
static void report_group(struct cli *c, const struct gap *gap, const struct group_view_group *g,
                         int32_t first)
{
    struct group_place places[PARTITIONS_NAMED_MAX];
    struct group_places named = {places, 0};
    int32_t i = first;

    for (; i < g->offset_count && named.len < PARTITIONS_NAMED_MAX; i++) {
        if (gap->is_missing(&g->offsets[i])) {
            places[named.len++] =
                (struct group_place){g->offsets[i].topic, g->offsets[i].partition};
        }
    }
    struct bytes where = group_places_text(c->arena, &named),
                 cause = cause_of(c, &g->offsets[first]);
    cli_note(c, "group %.*s: the %s in %.*s%s is unknown: %.*s", BYTES_ARG(g->name), gap->measure,
             BYTES_ARG(where), i < g->offset_count ? " ..." : "", BYTES_ARG(cause));
}

static int report(struct cli *c, const struct gap *gap, const struct group_view_group *groups,
                  int32_t count)
{
    int found = 0;

    for (const struct group_view_group *g = groups; g < groups + count; g++) {
        int32_t first = 0;

        while (first < g->offset_count && !gap->is_missing(&g->offsets[first])) {
            first++;
        }
        if (first < g->offset_count && found++ < GROUPS_NAMED_MAX) {
            report_group(c, gap, g, first);
        }
    }
    if (found > GROUPS_NAMED_MAX) {
        cli_note(c, "the %s is unknown for %d groups in all", gap->measure, found);
    }
    return found;
}

int group_report_unmeasured(struct cli *c, const struct group_view_group *groups, int32_t count)
{
    return report(c, &(struct gap){"lag", group_is_unmeasured}, groups, count);
}

int group_report_untimed(struct cli *c, const struct group_view_group *groups, int32_t count)
{
    return report(c, &(struct gap){"lag time", group_is_untimed}, groups, count);
}
