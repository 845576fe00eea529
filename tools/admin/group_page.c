/* tools/admin/group_page.c: loads for all groups only what the filter and the order need, and the rest for the page.
 *
 * Exact lag needs a read of every lagging partition. To find the largest lags without that, groups are sorted by an upper bound, and
 * their logs are read in that order until no remaining bound can reach the page. The bound on the age of unread records assumes
 * that timestamps do not decrease within a partition; where they do, a group may be ranked too low. The values shown are always exact.
 */
#include "tools/admin/group_page.h"

#include "base/sort.h"
#include "tools/admin/group_view_internal.h"
#include "tools/cli/cli_page.h"

#include <stdlib.h>

/* How much of a group has been loaded. Each stage includes the earlier stages. */
enum stage { STAGE_LISTED, STAGE_MEMBERS, STAGE_OFFSETS, STAGE_BOUNDS, STAGE_EXACT };

/* A long list is loaded in slices, each of which should take about 1/16 of the command's free memory. */
enum { FIRST_SLICE_GROUPS = 64, SLICE_GROUPS_MAX = 10000, SLICE_MEMORY_PART = 16 };

struct order {
    const char *sort;
    int64_t (*value)(
        const struct group_view_group *g); /* sort key, negative if unknown; NULL sorts by name */
    enum stage needs;
};

struct paging {
    struct cli *cli;
    struct bytes topic;
    struct cli_page *page; /* NULL: all groups */
    const struct order *order;
    struct group_page *out;
};

static int64_t type_of(const struct group_view_group *g)
{
    return g->type; /* the enum is in alphabetical order */
}

static int64_t members_of(const struct group_view_group *g)
{
    return g->member_count;
}

/* Any other sort order needs the exact lag of every group, and is left to the HTTP API's generic sorting. */
static const struct order orders[] = {
    {"", NULL, STAGE_LISTED},
    {"group", NULL, STAGE_LISTED},
    {"-group", NULL, STAGE_LISTED},
    {"type", type_of, STAGE_LISTED},
    {"-type", type_of, STAGE_LISTED},
    {"members", members_of, STAGE_MEMBERS},
    {"-members", members_of, STAGE_MEMBERS},
    {"-lag", group_lag, STAGE_BOUNDS},
    {"-lag_ms", group_lag_time_ms, STAGE_BOUNDS},
};

/* ---- order ---- */

/* Ranks the groups for sorting. To order by name it uses their positions, so the caller must have sorted them by name. */
static void set_ranks(const struct order *order, struct group_view_group *groups, int32_t count)
{
    for (int32_t i = 0; i < count; i++) {
        int64_t value = order->value == NULL ? i : order->value(&groups[i]);

        groups[i].rank = value < 0 ? INT64_MAX : order->sort[0] == '-' ? -value : value;
    }
}

static int by_rank(const void *a, const void *b)
{
    const struct group_view_group *x = a, *y = b;

    return x->rank != y->rank ? COMPARE(x->rank, y->rank) : bytes_compare(x->name, y->name);
}

static void sort_by(const struct order *order, struct group_view_group *groups, int32_t count)
{
    set_ranks(order, groups, count);
    if (count > 0) {
        qsort(groups, (size_t)count, sizeof(*groups), by_rank);
    }
}

/* ---- filters ---- */

static bool matches_search(const struct paging *p, const struct group_view_group *g)
{
    return p->page == NULL || cli_text_contains(g->name, p->page->search);
}

static bool reads_topic(const struct paging *p, const struct group_view_group *g)
{
    for (int32_t i = 0; i < g->offset_count; i++) {
        if (group_offset_begins_topic(g->offsets, i) &&
            bytes_equal(g->offsets[i].topic, p->topic)) {
            return true;
        }
    }
    return false;
}

/* Moves the matching groups to the front, in order. The others stay in the view, so that their errors are reported. */
static void filter(const struct paging *p,
                   bool (*keeps)(const struct paging *p, const struct group_view_group *g))
{
    struct group_view_group *groups = p->out->groups;
    int32_t kept = 0;

    for (int32_t i = 0; i < p->out->count; i++) {
        if (keeps(p, &groups[i])) {
            const struct group_view_group g = groups[i];

            groups[i] = groups[kept];
            groups[kept++] = g;
        }
    }
    p->out->count = kept;
}

/* ---- loading ---- */

/* Loads the groups in `range` from one stage up to a later one. Stages up to STAGE_OFFSETS need them sorted by name. */
static enum err advance(const struct paging *p, struct cli_page_range range, enum stage from,
                        enum stage to)
{
    struct group_view *all = &p->out->view;
    struct group_view some = {
        .groups = p->out->groups + range.first, .count = range.count, .at_ms = all->at_ms};
    bool bounds_times = to == STAGE_BOUNDS && p->order->value == group_lag_time_ms;

    if (from < STAGE_MEMBERS && to >= STAGE_MEMBERS) {
        TRY(group_view_members(p->cli, &some, GROUP_VIEW_MEMBERS));
    }
    if (from < STAGE_OFFSETS && to >= STAGE_OFFSETS) {
        TRY(group_view_offsets(p->cli, &some));
    }
    if (from < STAGE_BOUNDS && to >= STAGE_BOUNDS) {
        TRY(group_view_ends(p->cli, &some,
                            bounds_times ? GROUP_ENDS_TIME_BOUNDS : GROUP_ENDS_WHOLE_TOPICS));
    }
    if (from < STAGE_EXACT && to == STAGE_EXACT) {
        TRY(group_view_times(p->cli, &some));
    }
    all->at_ms = some.at_ms;
    all->unsettled = all->unsettled || some.unsettled;
    return OK;
}

static bool has_problem(const struct group_offset *o)
{
    return o->error != KAFKA_NONE || group_is_untimed(o) || group_is_past_end(o);
}

/* Merges neighbouring partitions of a topic that have no problem, and moves the group's offsets to `arena`. */
static enum err keep_totals(struct arena *arena, struct group_view_group *g)
{
    int32_t count = 0;

    for (int32_t i = 0; i < g->offset_count; i++) {
        const struct group_offset *o = &g->offsets[i];
        struct group_offset *sum = &g->offsets[MAX(count - 1, 0)];

        if (count == 0 || has_problem(sum) || has_problem(o) ||
            !bytes_equal(sum->topic, o->topic)) {
            g->offsets[count++] = *o;
            continue;
        }
        sum->lag = o->lag < 0 ? sum->lag : MAX(sum->lag, 0) + o->lag;
        sum->lag_time_ms = MAX(sum->lag_time_ms, o->lag_time_ms);
        sum->committed = MAX(sum->committed, o->committed);
        sum->end = -1;
    }
    struct group_offset *kept = ARENA_ARRAY(arena, struct group_offset, count);

    for (int32_t i = 0; kept != NULL && i < count; i++) {
        kept[i] = g->offsets[i];
        kept[i].topic = group_offset_begins_topic(g->offsets, i) ? arena_copy(arena, kept[i].topic)
                                                                 : kept[i - 1].topic;
        kept[i].metadata = BYTES_NULL;
    }
    g->offsets = kept;
    g->offset_count = count;
    g->error_message = arena_copy(arena, g->error_message);
    return arena->exhausted ? fail(ERR_NOMEM, "out of memory for the list of groups") : OK;
}

/* Ranks the group by its upper bound, and takes it back to STAGE_MEMBERS. */
static void keep_rank(const struct order *order, struct group_view_group *g)
{
    set_ranks(order, g, 1);
    g->offset_count = 0;
}

/* Loads the groups up to STAGE_BOUNDS, of which only the ranks are kept, or STAGE_EXACT. A group needs an entry for each partition of
 * its topics, so only one slice has them at a time. */
static enum err advance_in_slices(const struct paging *p, struct cli_page_range range,
                                  enum stage from, enum stage to)
{
    struct arena *lasting = p->cli->arena, scratch;
    struct cli_page_range slice = {range.first, MIN(range.count, (int32_t)FIRST_SLICE_GROUPS)};
    enum err e = advance(p, range, from, STAGE_MEMBERS);

    while (e == OK && slice.count > 0) {
        arena_init(&scratch, lasting->bytes_max - MIN(lasting->bytes, lasting->bytes_max));
        p->cli->arena = &scratch;
        e = advance(p, slice, MAX(from, (enum stage)STAGE_MEMBERS), to);
        p->cli->arena = lasting;
        if (e == OK && scratch.exhausted) {
            e = fail(ERR_NOMEM, "out of memory for the offsets of %d groups", slice.count);
        }
        for (int32_t i = 0; e == OK && i < slice.count; i++) {
            if (to == STAGE_BOUNDS) {
                keep_rank(p->order, &p->out->groups[slice.first + i]);
            }
            e = keep_totals(lasting, &p->out->groups[slice.first + i]);
        }
        size_t fit =
            1 + scratch.bytes_max / SLICE_MEMORY_PART / (1 + scratch.bytes / (size_t)slice.count);

        slice.first += slice.count;
        slice.count = MIN((int32_t)MIN(fit, (size_t)SLICE_GROUPS_MAX),
                          range.first + range.count - slice.first);
        arena_deinit(&scratch);
    }
    return e;
}

static struct cli_page_range all_of(const struct paging *p)
{
    return (struct cli_page_range){0, p->out->count};
}

static bool slices_bounds(const struct paging *p)
{
    return p->order->needs == STAGE_BOUNDS && p->out->count > FIRST_SLICE_GROUPS;
}

/* Expects the groups sorted by their upper bounds. On return the first `wanted` have exact values and their final order. */
static enum err make_first_exact(const struct paging *p, int32_t wanted)
{
    struct group_view_group *groups = p->out->groups;
    int32_t count = p->out->count;

    for (int32_t exact = 0; wanted > 0 && exact < count;) {
        struct cli_page_range next = {exact, MIN(MAX(wanted, exact), count - exact)};

        if (slices_bounds(p)) {
            group_view_sort(groups + next.first, next.count);
            TRY(advance_in_slices(p, next, STAGE_MEMBERS, STAGE_EXACT));
        } else {
            TRY(advance(p, next, STAGE_BOUNDS, STAGE_EXACT));
        }
        exact += next.count;
        sort_by(p->order, groups, exact);
        if (exact < count && by_rank(&groups[wanted - 1], &groups[exact]) < 0) {
            break;
        }
    }
    return OK;
}

static enum err load_page(struct group_view *v, void *context)
{
    const struct paging *p = context;
    struct group_page *out = p->out;
    enum stage stage = STAGE_LISTED;

    out->groups = v->groups;
    out->count = v->count;
    filter(p, matches_search);
    if (p->topic.at != NULL) {
        TRY(advance(p, all_of(p), stage, STAGE_OFFSETS));
        stage = STAGE_OFFSETS;
        filter(p, reads_topic);
    }
    out->matching = out->count;
    if (slices_bounds(p)) {
        TRY(advance_in_slices(p, all_of(p), stage, STAGE_BOUNDS));
        qsort(out->groups, (size_t)out->count, sizeof(*out->groups), by_rank);
    } else {
        TRY(advance(p, all_of(p), stage, p->order->needs));
        sort_by(p->order, out->groups, out->count);
    }
    stage = MAX(stage, p->order->needs);

    struct cli_page_range range = cli_page_cut(p->page, out->count);
    if (stage == STAGE_BOUNDS) {
        TRY(make_first_exact(p, range.count == 0 ? 0 : range.first + range.count));
    } else {
        group_view_sort(out->groups + range.first, range.count);
        TRY(range.count > FIRST_SLICE_GROUPS ? advance_in_slices(p, range, stage, STAGE_EXACT)
                                             : advance(p, range, stage, STAGE_EXACT));
        sort_by(p->order, out->groups + range.first, range.count);
    }
    out->groups += range.first;
    out->count = range.count;
    return OK;
}

int group_page_load(struct cli *c, struct bytes topic, struct group_page *out)
{
    struct cli_page *page = cli_page_of(c);
    struct paging p = {.cli = c, .topic = topic, .order = &orders[0], .out = out};

    for (size_t i = 0; page != NULL && i < COUNT_OF(orders); i++) {
        if (bytes_equal(page->sort, bytes_of(orders[i].sort))) {
            p.page = page;
            p.order = &orders[i];
        }
    }
    return group_view_load_with(c, load_page, &p, &out->view);
}
