/* tools/admin/group_view.c: which groups there are, and the order in which they are asked about.
 *
 * WHY      A group is known by its coordinator only, so ListGroups of every broker says at once which groups there are,
 *          of which type, in which state, and whom to ask about them.
 * OWNER    One thread; everything lives in the command's arena.
 * FAILURE  A coordinator that loads, or a group that moved, makes the whole look begin anew until the time-out. What is
 *          wrong with one group is kept there and leaves the others alone.
 */
#include "tools/admin/group_view.h"

#include "base/sort.h"
#include "schema/list_groups.h"
#include "tools/admin/cluster.h"
#include "tools/admin/group_view_internal.h"
#include "tools/cli/cli_pattern.h"
#include "tools/client/share_member.h"

#include <stdio.h>
#include <stdlib.h>

/* ---- what groups say of themselves ---- */

static const char *const type_names[] = {"classic", "consumer", "share", "streams", "unknown"};

const char *group_type_name(enum group_type t)
{
    return type_names[t];
}

static enum group_type type_of(struct bytes name)
{
    static const char *const told[] = {"Classic", "Consumer", "Share", "Streams"};

    for (size_t i = 0; i < COUNT_OF(told); i++) {
        if (bytes_equal(name, bytes_of(told[i])) || bytes_equal(name, bytes_of(type_names[i]))) {
            return (enum group_type)i;
        }
    }
    return name.len == 0 ? GROUP_CLASSIC
                         : GROUP_TYPE_UNKNOWN; /* brokers before 3.8 have no types */
}

bool group_is_unmeasured(const struct group_offset *o)
{
    return o->lag < 0 && o->error != KAFKA_NONE && o->error != KAFKA_UNKNOWN_TOPIC_OR_PARTITION &&
           o->error != KAFKA_UNKNOWN_TOPIC_ID;
}

bool group_is_untimed(const struct group_offset *o)
{
    return o->lag > 0 && o->lag_time_ms < 0;
}

bool group_has_unmeasured(const struct group_view_group *g)
{
    for (int32_t i = 0; i < g->offset_count; i++) {
        if (group_is_unmeasured(&g->offsets[i])) {
            return true;
        }
    }
    return false;
}

int64_t group_lag(const struct group_view_group *g)
{
    int64_t sum = -1;

    for (int32_t i = 0; i < g->offset_count; i++) {
        if (g->offsets[i].lag >= 0) {
            sum = MAX(sum, 0) + g->offsets[i].lag;
        }
    }
    return group_has_unmeasured(g) ? -1 : sum;
}

int64_t group_lag_time_ms(const struct group_view_group *g)
{
    int64_t most = -1;

    for (int32_t i = 0; i < g->offset_count; i++) {
        if (group_is_unmeasured(&g->offsets[i]) || group_is_untimed(&g->offsets[i])) {
            return -1;
        }
        most = MAX(most, g->offsets[i].lag_time_ms);
    }
    return most;
}

int32_t group_topic_count(const struct group_view_group *g)
{
    int32_t count = 0;

    for (int32_t i = 0; i < g->offset_count; i++) {
        count += group_offset_begins_topic(g->offsets, i);
    }
    return count;
}

bool group_is_active(const struct group_view_group *g)
{
    return g->member_count > 0;
}

bool group_is_past_end(const struct group_offset *o)
{
    return o->end >= 0 && o->committed > o->end;
}

int group_place_compare(const void *a, const void *b)
{
    const struct group_place *x = a, *y = b;
    int order = bytes_compare(x->topic, y->topic);

    return order != 0 ? order : COMPARE(x->partition, y->partition);
}

/* ---- which groups ---- */

struct chosen {
    struct cli_pattern regexes;
    bool matched[CLI_ARGUMENTS_MAX]; /* by argument */
    bool exact[CLI_ARGUMENTS_MAX];   /* a group has this very name: it is meant alone */
    struct bytes one;                /* only this one; null: by arguments */
    bool is_to_delete;
    bool takes_no_globs;
};

static bool is_pattern(const struct cli *c, const struct chosen *by, int argument)
{
    return c->embedding == NULL && !by->takes_no_globs && cli_is_glob(c->arguments[argument]);
}

static bool is_chosen(struct cli *c, struct chosen *by, struct bytes group)
{
    if (by->one.at != NULL) {
        return bytes_equal(by->one, group);
    }
    bool yes = c->argument_count == 0 && by->regexes.first == NULL;

    for (int i = 0; i < c->argument_count; i++) {
        if (by->exact[i]
                ? bytes_equal(c->arguments[i], group)
                : is_pattern(c, by, i) && cli_glob_matches(c->arena, c->arguments[i], group)) {
            by->matched[i] = yes = true;
        }
    }
    return yes || cli_pattern_matches(&by->regexes, c->arena, group);
}

static int chosen_init(struct cli *c, struct bytes one, struct chosen *out)
{
    *out = (struct chosen){.one = one};
    return cli_pattern_add_options(c, &out->regexes);
}

static bool may_lack_groups(const struct group_view *v)
{
    return v->homeless || v->unsettled;
}

static void tell_missing(struct cli *c, const struct group_view *v, struct bytes name,
                         uint32_t parts)
{
    if ((parts & GROUP_VIEW_QUIET) != 0) {
        return;
    }
    if (may_lack_groups(v)) {
        cli_note(c,
                 "cannot tell whether the group %.*s exists, because a coordinator is unavailable",
                 BYTES_ARG(name));
    } else {
        cli_note(c,
                 "there is no group %.*s\n"
                 "  list groups with 'weir group list'%s",
                 BYTES_ARG(name),
                 c->security.tls != NULL || c->security.sasl != NULL
                     ? "; it leaves out those that this user may not see"
                     : "");
    }
}

static int count_missing(struct cli *c, const struct chosen *by, const struct group_view *v,
                         uint32_t parts)
{
    int missing = 0;

    if (by->one.at != NULL && v->count == 0) {
        missing = 1;
        tell_missing(c, v, by->one, parts);
    }
    for (int i = 0; by->one.at == NULL && i < c->argument_count; i++) {
        if (!by->matched[i] && !is_pattern(c, by, i)) {
            missing++;
            tell_missing(c, v, c->arguments[i], parts);
            if (by->takes_no_globs && c->embedding == NULL && cli_is_glob(c->arguments[i])) {
                (void)fputs(
                    "  so it is not used as a glob; -r REGEX selects among the available groups\n",
                    cli_err(c));
            }
        }
    }
    return missing;
}

/* ---- asking every broker ---- */

static bool passes(enum kafka_error e)
{
    return e != KAFKA_NONE && kafka_error_info(e)->retriable;
}

static enum err ask_broker(struct cli *c, int32_t broker, struct list_groups_response *rs)
{
    struct list_groups_request rq;
    struct client_call call = {
        .broker = broker, .api = API_LIST_GROUPS, .request = &rq, .response = rs};

    list_groups_request_init(&rq);
    return client_do(c->client, &call, c->arena);
}

/* "a*" is the group of that name if there is one: nothing else is to be deleted with it. */
static void find_exact(const struct cli *c, struct chosen *by,
                       const struct list_groups_response *rs)
{
    for (int32_t i = 0; i < rs->groups.len; i++) {
        for (int k = 0; k < c->argument_count; k++) {
            by->exact[k] |= bytes_equal(c->arguments[k], rs->groups.at[i].group_id);
        }
    }
}

static void take_groups(struct cli *c, struct group_view *v, struct chosen *by, int32_t broker,
                        const struct list_groups_response *rs)
{
    for (int32_t i = 0; i < rs->groups.len; i++) {
        const struct list_groups_response_group *g = &rs->groups.at[i];
        if (is_chosen(c, by, g->group_id)) {
            v->groups[v->count++] = (struct group_view_group){.name = g->group_id,
                                                              .state = g->group_state,
                                                              .protocol_type = g->protocol_type,
                                                              .assignor = BYTES(""),
                                                              .type = type_of(g->group_type),
                                                              .coordinator = broker,
                                                              .epoch = -1,
                                                              .assignment_epoch = -1,
                                                              .member_count = -1};
        }
    }
}

static int by_name(const void *a, const void *b)
{
    const struct group_view_group *x = a, *y = b;

    return bytes_compare(x->name, y->name);
}

void group_view_sort(struct group_view_group *groups, int32_t count)
{
    if (count > 0) {
        qsort(groups, (size_t)count, sizeof(*groups), by_name);
    }
}

/* A group that moves may be told of by two brokers. */
static void sort_groups(struct group_view *v)
{
    int32_t kept = 0;

    group_view_sort(v->groups, v->count);
    for (int32_t i = 0; i < v->count; i++) {
        if (i == 0 || !bytes_equal(v->groups[i].name, v->groups[i - 1].name)) {
            v->groups[kept++] = v->groups[i];
        }
    }
    v->count = kept;
}

/* Does it lead one of these partitions? -1: does any lack a leader? */
static bool leadership_any(const struct metadata_response *m, int32_t broker)
{
    for (int32_t i = 0; i < m->topics.len; i++) {
        const struct metadata_response_topic *t = &m->topics.at[i];
        for (int32_t k = 0; k < t->partitions.len; k++) {
            if (t->partitions.at[k].leader_id == broker) {
                return true;
            }
        }
    }
    return false;
}

static enum err list(struct cli *c, struct chosen *by, struct group_view *v)
{
    struct metadata_response m;
    struct bytes offsets = BYTES("__consumer_offsets");
    size_t room = 0;

    TRY(client_metadata(c->client, c->arena, &offsets, 1, &m));
    v->homeless = leadership_any(&m, CLIENT_ANY_BROKER);
    struct list_groups_response *told =
        ARENA_ARRAY(c->arena, struct list_groups_response, m.brokers.len);
    for (int32_t i = 0; told != NULL && i < m.brokers.len; i++) {
        int32_t broker = m.brokers.at[i].node_id;
        enum err e = ask_broker(c, broker, &told[i]);
        if (e == ERR_CLOSED) { /* it is gone, and its groups are elsewhere, or will be */
            list_groups_response_init(&told[i]);
            v->homeless = v->homeless || leadership_any(&m, broker);
            continue;
        }
        TRY(e);
        if (passes(told[i].error_code)) {
            v->unsettled = true;
        } else if (told[i].error_code != KAFKA_NONE) {
            return client_refused(c->client, "cannot list groups", told[i].error_code, BYTES_NULL);
        }
        room += (size_t)told[i].groups.len;
        find_exact(c, by, &told[i]);
    }
    bool moved;
    TRY(cluster_leaders_moved(c, &m, &moved));
    v->homeless = v->homeless || moved;
    v->groups = ARENA_ARRAY(c->arena, struct group_view_group, room);
    if (told == NULL || v->groups == NULL) {
        return fail(ERR_NOMEM, "out of memory for %zu groups", room);
    }
    by->takes_no_globs = by->is_to_delete && may_lack_groups(v);
    memset(by->matched, 0, sizeof(by->matched));
    for (int32_t i = 0; i < m.brokers.len; i++) {
        take_groups(c, v, by, m.brokers.at[i].node_id, &told[i]);
    }
    sort_groups(v);
    return OK;
}

/* ---- many at a time ---- */

/* A broker closes the connection if it has no memory for a response. So batches start small, and grow while responses stay small. */
enum { FIRST_BATCH_GROUPS = 16, BATCH_GROWTH = 16, BATCH_BYTES = 2 << 20 };

static int32_t next_batch_size(int32_t count, size_t bytes)
{
    size_t fit = (size_t)count * BATCH_BYTES / MAX(bytes, (size_t)BATCH_BYTES / BATCH_GROWTH);

    return (int32_t)MIN(MAX(fit, (size_t)1), (size_t)GROUPS_AT_ONCE);
}

enum err group_batches(struct cli *c, struct group_view *v, group_wanted *wanted, group_ask *ask,
                       uint32_t parts)
{
    bool *taken = ARENA_ARRAY(c->arena, bool, v->count);
    struct group_batch b = {.view = v,
                            .groups = ARENA_ARRAY(c->arena, struct group_view_group *, v->count)};

    if (taken == NULL || b.groups == NULL) {
        return fail(ERR_NOMEM, "out of memory for %d groups", v->count);
    }
    for (int32_t first = 0, size = FIRST_BATCH_GROUPS; first < v->count; first++) {
        if (taken[first] || !wanted(&v->groups[first], parts)) {
            continue;
        }
        b.coordinator = v->groups[first].coordinator;
        b.count = 0;
        for (int32_t i = first; i < v->count && b.count < size; i++) {
            if (!taken[i] && v->groups[i].coordinator == b.coordinator &&
                wanted(&v->groups[i], parts)) {
                taken[i] = true;
                b.groups[b.count++] = &v->groups[i];
            }
        }
        size_t before = c->arena->bytes;

        TRY(ask(c, &b));
        size = next_batch_size(b.count, c->arena->bytes - before);
    }
    return OK;
}

static int name_to_group(const void *key, const void *item)
{
    const struct bytes *name = key;
    struct group_view_group *const *g = item;

    return bytes_compare(*name, (*g)->name);
}

struct group_view_group *group_of_batch(const struct group_batch *b, struct bytes name)
{
    struct group_view_group **found = bsearch(&name, b->groups, (size_t)b->count,
                                              sizeof(struct group_view_group *), name_to_group);

    return found == NULL ? NULL : *found;
}

/* Brokers refuse to describe a group whose protocol is off, and do not say why. */
static struct bytes why_unsupported(enum group_type type)
{
    static const struct bytes reasons[GROUP_TYPE_UNKNOWN + 1] = {
        [GROUP_CONSUMER] =
            BYTES("The consumer protocol is turned off. It needs 'weir feature set "
                  "group.version=1', and 'consumer' in group.coordinator.rebalance.protocols."),
        [GROUP_SHARE] = SHARE_GROUPS_OFF,
        [GROUP_STREAMS] =
            BYTES("Streams groups are turned off. They need 'weir feature set streams.version=1', "
                  "and 'streams' in group.coordinator.rebalance.protocols."),
    };

    return reasons[type];
}

struct group_view_group *group_answered(const struct group_batch *b, struct bytes name,
                                        enum kafka_error error, struct bytes message)
{
    struct group_view_group *g = group_of_batch(b, name);

    if (g == NULL || error == KAFKA_NONE) {
        return g;
    }
    g->error = error;
    g->error_message =
        error == KAFKA_UNSUPPORTED_VERSION && message.len == 0 ? why_unsupported(g->type) : message;
    b->view->unsettled = b->view->unsettled || passes(error);
    return NULL;
}

/* ---- all together ---- */

struct loading {
    struct cli *cli;
    struct bytes one; /* the only group; null: by the command's arguments */
    uint32_t parts;
    group_view_loader *load; /* NULL: load_parts() */
    void *context;
};

static enum err load_parts(struct cli *c, struct group_view *v, uint32_t parts)
{
    bool has_times = (parts & GROUP_VIEW_TIMES) != 0;

    v->keeps_unset_offsets = (parts & GROUP_VIEW_UNSET) != 0;
    if ((parts & (GROUP_VIEW_MEMBERS | GROUP_VIEW_EMPTY)) != 0) {
        TRY(group_view_members(c, v, parts));
    }
    if ((parts & GROUP_VIEW_OFFSETS) != 0) {
        TRY(group_view_offsets(c, v));
        v->at_us = env_now_us(c->env);
        TRY(group_view_ends(c, v, has_times ? GROUP_ENDS_WHOLE_TOPICS : GROUP_ENDS_OWN));
    }
    return has_times ? group_view_times(c, v) : OK;
}

static enum err look(const struct loading *l, struct chosen *by, struct group_view *v)
{
    struct cli *c = l->cli;

    /* Loading the parts resets client_settle(), so it must stay outside this loop. */
    do {
        *v = (struct group_view){0};
        TRY(list(c, by, v));
    } while (v->homeless && client_settle(c->client));
    TRY(l->load != NULL ? l->load(v, l->context) : load_parts(c, v, l->parts));
    return c->arena->exhausted ? fail(ERR_NOMEM, "out of memory for %d groups", v->count) : OK;
}

static int load_view(const struct loading *l, struct group_view *out)
{
    struct cli *c = l->cli;
    struct client_retry retry = {0};
    struct chosen by;
    enum err e = OK;
    int exit = chosen_init(c, l->one, &by);

    by.is_to_delete = (l->parts & GROUP_VIEW_TO_DELETE) != 0;
    if (exit == CLI_OK) {
        do {
            e = look(l, &by, out);
        } while ((e == ERR_CLOSED || (e == OK && out->unsettled)) &&
                 client_retry(c->client, &retry));
        exit = cli_check(c, e, "groups");
    }
    if (exit == CLI_OK) {
        out->missing = count_missing(c, &by, out, l->parts);
    }
    cli_pattern_deinit(&by.regexes);
    return exit;
}

int group_view_load(struct cli *c, uint32_t parts, struct group_view *out)
{
    return load_view(&(struct loading){.cli = c, .parts = parts}, out);
}

int group_view_load_with(struct cli *c, group_view_loader *load, void *context,
                         struct group_view *out)
{
    return load_view(&(struct loading){.cli = c, .load = load, .context = context}, out);
}

int group_view_one(struct cli *c, struct bytes name, uint32_t parts, struct group_view *out)
{
    CLI_TRY(load_view(&(struct loading){.cli = c, .one = name, .parts = parts}, out));
    if (out->count > 0) {
        return CLI_OK;
    }
    return may_lack_groups(out) && (parts & GROUP_VIEW_QUIET) == 0 ? CLI_REFUSED : CLI_NOT_FOUND;
}

int group_view_tell(struct cli *c, const struct group_view *v, int *exit)
{
    int failed = v->missing;

    *exit = v->missing > 0 ? CLI_NOT_FOUND : CLI_OK;
    if (v->homeless) {
        failed++;
        *exit = cli_fail(
            c, CLI_REFUSED,
            "partitions of __consumer_offsets have no leader, so their groups are not shown\n"
            "  'weir cluster health' shows which nodes are down");
    } else if (v->unsettled) {
        failed++;
        *exit = cli_fail(c, CLI_REFUSED,
                         "a coordinator is still loading its groups, so some may be missing\n  try "
                         "again, or wait longer with --timeout");
    }
    for (int32_t i = 0; i < v->count; i++) {
        if (v->groups[i].error != KAFKA_NONE) {
            failed++;
            *exit = cli_fail_kafka(c, v->groups[i].name, v->groups[i].error,
                                   v->groups[i].error_message);
        }
    }
    return failed;
}
