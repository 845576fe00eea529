/* tools/commands/cmd_link_reverse.c: `weir link reverse` makes the old cluster's topics mirrors of the new cluster.
 *
 * It runs against the old cluster, as `create` runs against the cluster that receives the copy.
 *
 * FLOW     plan -> confirm -> update ACLs and quotas -> create the link, paused -> make the topics read-only -> for each that stopped:
 *          save its extra records, move its groups back, truncate it -> resume the link
 * LEVEL 4  Such a cluster can neither truncate nor keep older records. The topic is deleted instead, and the link copies it again.
 * FAILURE  It keeps no state: every run plans from what both clusters report. Records are removed only while their topic is read-only,
 *          by its id, and after their file is durable.
 */
#include "tools/cli/cli_internal.h"

#include "schema/delete_topics.h"
#include "tools/admin/sqs_queue.h"
#include "tools/links/extra_records.h"
#include "tools/links/link_options.h"
#include "tools/links/link_wait.h"
#include "tools/links/reversal_groups.h"
#include "tools/links/reversal_rights.h"
#include "tools/links/stray_topics.h"

#define SNS_TOPIC_PREFIX BYTES("sns.")

enum { TOPIC_BYTES_MAX = 256 << 20, WAIT_MS = 60000 };

enum action {
    CONTINUE,   /* the old topic ends where the copying did */
    COPY_AGAIN, /* it has other records, which are saved and removed */
    COPY,       /* the old cluster no longer has it */
    DONE,       /* it is a mirror of the new topic already */
    CONFLICT,   /* the old cluster has another topic of this name */
    ONLY_HERE,  /* the new cluster never copied it, or has deleted it */
};

struct reversed_topic {
    const struct describe_links_response_mirror *mirror; /* on the new cluster */
    enum action action;
    bool is_longer; /* a partition ends after the copy did */
    bool is_emptied;
    struct int64_array kept_ends;
    int64_t kept_offsets;
    int64_t stopped_ms;     /* of the state in which it was saved */
    struct bytes also_lost; /* besides the saved records; may be empty */
    int64_t extra[EXTRA_KINDS];
    struct bytes files[EXTRA_KINDS];
};

struct reversal {
    struct link_wait wait;
    struct cli *old, *new;
    struct link_options options;
    struct bytes new_id;
    struct describe_links_response_link forward; /* on the new cluster */
    struct describe_links_response_link reverse; /* on the old one; its name is null at first */
    struct reversed_topic *topics;               /* parallel to forward.mirrors */
    struct stray_topics strays;
    struct reversal_rights rights;
    bool can_truncate, has_old_groups, has_new_groups;
    struct group_view old_groups, new_groups;
    struct arena scratch; /* for one topic */
};

/* ---- the two links ---- */

static int check_forward(struct reversal *r)
{
    const struct describe_links_response_link *link = &r->forward;
    struct bytes old_id = BYTES_NULL;
    int exit = link_cluster_id(r->old, &old_id);

    if (exit == CLI_OK && !bytes_equal(old_id, link->source_cluster_id)) {
        return cli_fail(r->old, CLI_REFUSED,
                        "link %.*s copied cluster %.*s, but %.*s is cluster %.*s\n  -b must name "
                        "the old cluster, and --source the one that took over",
                        BYTES_ARG(link->name), BYTES_ARG(link->source_cluster_id),
                        BYTES_ARG(cli_bootstrap(r->old)), BYTES_ARG(old_id));
    }
    bool has_ended = link->ended;
    for (int32_t i = 0; i < link->mirrors.len; i++) {
        const struct describe_links_response_mirror *m = &link->mirrors.at[i];

        has_ended = has_ended && link_mirror_has_ended(m);
        for (int32_t k = 0; has_ended && exit == CLI_OK && k < m->partitions.len; k++) {
            if (m->partitions.at[k].copy_end_offset < 0 && !m->partitions.at[k].is_writable) {
                return cli_fail(r->old, CLI_REFUSED,
                                "%.*s[%d] has no writable leader on the new cluster; try again "
                                "when it has one",
                                BYTES_ARG(m->name), k);
            }
        }
    }
    return exit != CLI_OK || has_ended
               ? exit
               : cli_fail(r->old, CLI_REFUSED,
                          "link %.*s on %.*s is still copying\n  first run 'weir link promote' or "
                          "'weir link failover' there, for all topics",
                          BYTES_ARG(link->name), BYTES_ARG(cli_bootstrap(r->new)));
}

static int find_reverse(struct reversal *r)
{
    struct describe_links_response rs;
    enum err e = link_query(r->old, r->old->arena, r->forward.name, true, &rs);

    if (e != OK) {
        return cli_fail_err(r->old, e, "cannot describe the link");
    }
    if (rs.links.len != 1) {
        return rs.error_code == KAFKA_RESOURCE_NOT_FOUND
                   ? CLI_OK
                   : cli_fail_kafka(r->old, r->forward.name, rs.error_code, rs.error_message);
    }
    r->reverse = rs.links.at[0];
    return bytes_equal(r->reverse.source_cluster_id, r->new_id)
               ? CLI_OK
               : cli_fail(
                     r->old, CLI_REFUSED,
                     "this cluster has a link %.*s that copies a third cluster; delete it first",
                     BYTES_ARG(r->forward.name));
}

static void inherit(struct bytes *option, struct bytes value)
{
    *option = option->at == NULL ? value : *option;
}

static void inherit_options(struct reversal *r)
{
    struct alter_link_request *link = &r->options.link;
    const struct describe_links_response_link *model =
        r->reverse.name.at != NULL ? &r->reverse : &r->forward;

    inherit(&link->properties, BYTES(""));
    inherit(&link->topics, model->topics);
    inherit(&link->excluded_topics, model->excluded_topics);
    inherit(&link->groups, model->groups);
    link->skipped_steps = link->skipped_steps.len < 0 ? model->skipped_steps : link->skipped_steps;
}

static int load_links(struct reversal *r)
{
    int exit = link_connect(r->old);

    if (exit != CLI_OK) {
        return exit;
    }
    exit = link_connect(r->new);
    exit = exit == CLI_OK ? link_describe(r->new, r->old->arena, r->old->arguments[0], &r->forward)
                          : exit;
    if (exit != CLI_OK) {
        return cli_fail(r->old, exit,
                        "--source must name the cluster that took over, and -b the old cluster");
    }
    if (link_can_truncate(r->old, &r->can_truncate) != OK) {
        return cli_fail(r->old, CLI_NO_SERVER, "cannot read the feature level: %s", err_reason());
    }
    exit = link_cluster_id(r->new, &r->new_id);
    exit = exit == CLI_OK ? check_forward(r) : exit;
    return exit == CLI_OK ? find_reverse(r) : exit;
}

/* ---- the plan ---- */

static bool has_stopped_for_records(const struct describe_links_response_mirror *m)
{
    return m != NULL && link_mirror_is(m, "stopped") &&
           (bytes_equal(m->stop_reason, BYTES("extra-records")) ||
            bytes_equal(m->stop_reason, BYTES("diverged")));
}

/* ERR_NOT_FOUND: the old cluster lacks the topic. */
static enum err load_topic(struct reversal *r, const struct reversed_topic *t,
                           struct reversal_plan *x)
{
    const struct describe_links_response_mirror *own =
        link_find_mirror(&r->reverse, t->mirror->name);

    arena_reset(&r->scratch);
    *x = (struct reversal_plan){.mirror = t->mirror,
                                .stopped = has_stopped_for_records(own) ? own : NULL,
                                .can_truncate = r->can_truncate};
    if (topic_side_load(r->new, &r->scratch, t->mirror->name, &x->new) != OK) {
        return ERR_CLOSED;
    }
    return topic_side_load(r->old, &r->scratch, t->mirror->name, &x->old);
}

static enum err compare_topic(struct reversal *r, struct reversed_topic *t, struct reversal_plan *x)
{
    TRY(reversal_plan_make(x, &r->scratch));
    t->kept_offsets = x->kept_offsets;
    t->is_emptied = x->is_emptied;
    t->kept_ends =
        int64_array_new(r->old->arena, r->can_truncate ? x->old.topic.partitions.len : 0);
    for (int32_t i = 0; i < t->kept_ends.len; i++) {
        t->kept_ends.at[i] = x->partitions[i].kept_end;
    }
    return OK;
}

/* The new cluster's groups matter only if this one gets its positions back from them. */
static enum err load_groups(struct reversal *r, const struct reversal_plan *x)
{
    const bool needs_new =
        (!r->can_truncate || x->rewinds) && !link_skips(r->options.link.skipped_steps, "offsets");

    if ((!r->has_old_groups && reversal_groups_load(r->old, &r->old_groups) != CLI_OK) ||
        (needs_new && !r->has_new_groups &&
         reversal_groups_load(r->new, &r->new_groups) != CLI_OK)) {
        err_crumbs_reset();
        return fail(ERR_CLOSED, "it is unknown which groups have read the topic");
    }
    r->has_old_groups = true;
    r->has_new_groups |= needs_new;
    return OK;
}

static enum err add_deletion_losses(const struct reversal *r, const struct reversal_plan *x,
                                    struct bytes *list)
{
    struct arena *arena = r->old->arena;
    const struct metadata_response_topic *old = &x->old.topic, *new = &x->new.topic;
    const int32_t chosen = r->options.link.replication_factor > 0
                               ? r->options.link.replication_factor
                               : r->reverse.replication_factor;
    const bool loses_replicas = old->partitions.len > 0 && new->partitions.len > 0 &&
                                old->partitions.at[0].replica_nodes.len >
                                    (chosen > 0 ? chosen : new->partitions.at[0].replica_nodes.len);
    struct describe_sqs_queue_response queue;

    if (sqs_queue_of_group(r->old,
                           arena_format(arena, SQS_QUEUE_GROUP_PREFIX "%.*s", BYTES_ARG(old->name)),
                           &queue) != CLI_OK) {
        return fail(ERR_CLOSED, "it is unknown what a deletion of the topic would remove");
    }
    *list = arena_format(
        arena, "%.*s%.*s%s%s%s%s", BYTES_ARG(*list), BYTES_ARG(x->local_settings),
        loses_replicas ? ", some of its replicas" : "",
        old->partitions.len > new->partitions.len ? ", some of its partitions" : "",
        queue.name.len > 0 ? ", its SQS queue" : "",
        bytes_starts_with(old->name, SNS_TOPIC_PREFIX) ? ", its SNS topic and subscriptions" : "");
    return OK;
}

/* Sets t->also_lost. */
static enum err find_losses(struct reversal *r, struct reversed_topic *t,
                            const struct reversal_plan *x)
{
    struct arena *arena = r->old->arena;
    struct bytes list =
        r->can_truncate || x->shorter_setting.at == NULL
            ? BYTES("")
            : arena_format(arena, ", records that the new cluster's %.*s does not keep",
                           BYTES_ARG(x->shorter_setting));

    if (t->action == COPY_AGAIN) {
        TRY(load_groups(r, x));
        TRY(r->can_truncate ? OK : add_deletion_losses(r, x, &list));
        const struct bytes hidden = reversal_groups_hidden(arena, &r->old_groups);
        const struct bytes groups =
            !r->can_truncate || x->rewinds
                ? reversal_groups_only_old(x, &r->old_groups, &r->new_groups)
                : BYTES("");

        list = arena_format(arena, "%.*s%.*s%.*s%s", BYTES_ARG(list), BYTES_ARG(groups),
                            BYTES_ARG(hidden),
                            x->rewinds && bytes_starts_with(t->mirror->name, SNS_TOPIC_PREFIX)
                                ? ", the positions of its SNS subscriptions"
                                : "");
    }
    t->also_lost = bytes_slice(list, strlen(", "), SIZE_MAX);
    return arena->exhausted ? fail(ERR_NOMEM, "out of memory") : OK;
}

static void print_warnings(struct cli *c, const struct reversal_plan *x)
{
    const struct bytes name = x->mirror->name;

    if (x->has_gap) {
        (void)cli_fail(c, CLI_OK,
                       "warning: %.*s will have a gap, because the new cluster has deleted some of "
                       "its own records",
                       BYTES_ARG(name));
    }
    if (x->is_emptied) {
        (void)cli_fail(c, CLI_OK,
                       "warning: partitions of %.*s are emptied and copied again; until that is "
                       "done, only the new cluster has their records",
                       BYTES_ARG(name));
    }
    if (x->kept_offsets > 0 || (x->can_truncate && x->shorter_setting.at != NULL)) {
        (void)cli_fail(c, CLI_OK,
                       "warning: %.*s keeps records that the new cluster deletes; to erase "
                       "records, trim it on both clusters",
                       BYTES_ARG(name));
    }
}

static enum err plan_topic(struct reversal *r, struct reversed_topic *t)
{
    const struct describe_links_response_mirror *own =
        link_find_mirror(&r->reverse, t->mirror->name);
    const bool is_pair = own != NULL && uuid_equal(own->source_topic_id, t->mirror->topic_id);
    const bool is_original = own == NULL || uuid_equal(own->topic_id, t->mirror->source_topic_id);
    /* A mirror that is being truncated has a message. */
    const bool is_unchecked =
        own != NULL && link_mirror_is(own, "reversing") && own->message.len == 0;
    struct reversal_plan x;

    if (is_pair && link_mirror_has_ended(own) &&
        (!is_original || own->state_ms > t->mirror->state_ms)) {
        err_crumbs_reset();
        return fail(ERR_USAGE, "this cluster took over last, so swap -b and --source");
    }
    if (is_pair && !link_mirror_has_ended(own) &&
        (!is_original || !(has_stopped_for_records(own) || is_unchecked))) {
        t->action = DONE;
        return OK;
    }
    enum err e = load_topic(r, t, &x);
    if (e == ERR_NOT_FOUND ||
        (e == OK && !uuid_equal(x.old.topic.topic_id, t->mirror->source_topic_id))) {
        t->action = e == OK ? CONFLICT : COPY;
        return OK;
    }
    TRY(e);
    TRY(compare_topic(r, t, &x));
    for (int32_t i = 0; i < MIN(x.old.topic.partitions.len, t->mirror->partitions.len); i++) {
        t->is_longer |=
            x.old.ends[i].offset > MAX(t->mirror->partitions.at[i].copy_end_offset, (int64_t)0);
    }
    t->action = x.can_continue ? CONTINUE : COPY_AGAIN;
    print_warnings(r->old, &x);
    TRY(find_losses(r, t, &x));
    return extra_records_count(&x, t->extra);
}

static int plan(struct reversal *r)
{
    inherit_options(r);
    if (stray_topics_find(r->old, r->new, &r->options.link, &r->forward, &r->strays) != OK) {
        return cli_fail(r->old, CLI_REFUSED, "cannot compare the topics of both clusters: %s",
                        err_reason());
    }
    r->topics = ARENA_ARRAY(r->old->arena, struct reversed_topic, r->forward.mirrors.len + 1);
    if (r->topics == NULL) {
        return cli_fail(r->old, CLI_REFUSED, "out of memory");
    }
    for (int32_t i = 0; i < r->forward.mirrors.len; i++) {
        struct reversed_topic *t = &r->topics[i];

        *t = (struct reversed_topic){.mirror = &r->forward.mirrors.at[i]};
        if (plan_topic(r, t) != OK) {
            return cli_fail(r->old, CLI_REFUSED, "cannot reverse %.*s: %s",
                            BYTES_ARG(t->mirror->name), err_reason());
        }
    }
    /* Once the link copies in the new direction, what only this cluster has is its own. */
    return r->reverse.name.at == NULL || r->reverse.ended
               ? reversal_rights_plan(r->old, r->new, &r->forward, &r->options.link, &r->rights)
               : CLI_OK;
}

static int64_t extra_total(const struct reversed_topic *t)
{
    return t->extra[EXTRA_COMMITTED] + t->extra[EXTRA_UNFINISHED] + t->extra[EXTRA_OLDER];
}

/* Returns false for a conflict. */
static bool add_row(const struct reversal *r, struct cli_table *table, struct bytes name,
                    const struct reversed_topic *t)
{
    static const char *const actions[] = {"continue", "copy-again", "copy",
                                          "none",     "conflict",   "only-here"};
    const bool is_counted = t->action != CONFLICT && t->action != ONLY_HERE;

    cli_cell(table, name);
    cli_cell(table, bytes_of(actions[t->action]));
    link_cell_number(table, is_counted ? t->extra[EXTRA_COMMITTED] : -1);
    link_cell_number(table, is_counted ? t->extra[EXTRA_UNFINISHED] : -1);
    link_cell_text(table, t->files[EXTRA_COMMITTED]);
    link_cell_number(table, is_counted ? t->extra[EXTRA_OLDER] : -1);
    link_cell_number(table,
                     t->action == CONTINUE || t->action == COPY_AGAIN ? t->kept_offsets : -1);
    link_cell_text(table, t->action != COPY_AGAIN ? BYTES("")
                          : t->is_emptied         ? BYTES("empty")
                          : r->can_truncate       ? BYTES("truncate")
                                                  : BYTES("delete"));
    link_cell_text(table, t->also_lost);
    if (t->action == CONFLICT) {
        (void)cli_fail(r->old, CLI_OK,
                       "%.*s is not the topic that was copied, so it is left as it is\n  save "
                       "and delete it, and the link copies the other cluster's topic",
                       BYTES_ARG(name));
    }
    return t->action != CONFLICT;
}

static int print_topics(const struct reversal *r)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"ACTION", "action", CLI_TEXT},
                                                {"EXTRA-RECORDS", "extra_records", CLI_NUMBER},
                                                {"UNFINISHED", "unfinished", CLI_NUMBER},
                                                {"FILE", "file", CLI_TEXT},
                                                {"OLDER", "older_records", CLI_NUMBER},
                                                {"KEPT", "kept_offsets", CLI_NUMBER},
                                                {"METHOD", "method", CLI_TEXT},
                                                {"ALSO-LOST", "also_lost", CLI_TEXT}};
    struct cli_table *table = cli_table_begin(r->old, columns, COUNT_OF(columns));
    bool is_complete = true;

    for (int32_t i = 0; i < r->forward.mirrors.len; i++) {
        is_complete &= add_row(r, table, r->topics[i].mirror->name, &r->topics[i]);
    }
    for (int32_t i = 0; i < r->strays.len; i++) {
        const struct stray_topic *stray = &r->strays.at[i];

        is_complete &=
            add_row(r, table, stray->name,
                    &(struct reversed_topic){.action = stray->is_on_both ? CONFLICT : ONLY_HERE});
    }
    const int printed = cli_table_end(table);
    return printed != CLI_OK || is_complete ? printed : CLI_PARTLY;
}

static int confirm(const struct reversal *r)
{
    struct cli *c = r->old;
    int32_t deleted = 0;
    int64_t extra = 0;
    bool loses_more = false;

    for (int32_t i = 0; i < r->forward.mirrors.len; i++) {
        const struct reversed_topic *t = &r->topics[i];

        deleted += t->action == COPY_AGAIN;
        extra += extra_total(t);
        loses_more |= t->also_lost.len > 0;
        if (t->also_lost.len > 0) {
            (void)cli_fail(c, CLI_OK, "%.*s loses %.*s", BYTES_ARG(t->mirror->name),
                           BYTES_ARG(t->also_lost));
        }
        if (t->action == COPY_AGAIN || extra_total(t) > 0) {
            (void)cli_fail(c, CLI_OK, "%.*s: %" PRId64 " record%s only on %.*s",
                           BYTES_ARG(t->mirror->name), extra_total(t),
                           extra_total(t) == 1 ? " is" : "s are", BYTES_ARG(cli_bootstrap(c)));
        }
    }
    if (loses_more && !cli_has(c, CLI_OPT_FORCE)) {
        return cli_fail(
            c, CLI_REFUSED,
            r->can_truncate
                ? "nothing was changed, because these readers could skip or repeat records\n  get "
                  "Read on all groups, and give share groups their offsets on the new cluster; or "
                  "accept it with --force"
                : "nothing was changed, because this cluster is below feature level 5 and would "
                  "lose "
                  "more than can be saved\n  upgrade it first, or accept the loss with --force");
    }
    if (r->rights.undecided > 0 && !cli_has(c, CLI_OPT_FORCE)) {
        return cli_fail(
            c, CLI_REFUSED,
            "nothing was changed, because %d ACL(s) need a decision\n  delete each here or add it "
            "on the new cluster; with --force they stay here, and the next switch copies them",
            r->rights.undecided);
    }
    if (extra > 0 && cli_value(c, CLI_OPT_SAVE_TO).len == 0) {
        return cli_fail(c, CLI_USAGE,
                        "name a directory for these records with --save-to DIRECTORY");
    }
    struct bytes more =
        deleted == 0
            ? BYTES("")
            : arena_format(c->arena, ", and %s %d of them",
                           r->can_truncate ? "truncate" : "delete and copy again", deleted);
    return cli_confirm(
        c, cli_cstr(c->arena, arena_format(c->arena, "Make the topics on %.*s read-only%.*s",
                                           BYTES_ARG(cli_bootstrap(c)), BYTES_ARG(more))));
}

/* ---- making the topics read-only ---- */

/* A paused link creates no topics, so it cannot take a name before the old topic is reversed. */
static int put_link(struct reversal *r)
{
    struct alter_link_request *link = &r->options.link;

    link->paused = 1;
    if (r->forward.registry_url.len > 0 && link->registry_url.len == 0 &&
        r->reverse.registry_url.len == 0) {
        (void)cli_fail(
            r->old, CLI_OK,
            "warning: schemas that no record uses are copied only with --source-registry URL");
    }
    return r->reverse.name.at != NULL ? link_alter(r->old, link)
                                      : link_options_create(r->old, &r->options, r->new_id);
}

static int make_read_only(struct reversal *r)
{
    struct arena *arena = r->old->arena;
    struct alter_mirrors_request rq = link_mirrors_request(r->old, "reverse");
    struct alter_mirrors_response_topics accepted;

    rq.topics = alter_mirrors_request_topics_new(arena, r->forward.mirrors.len);
    rq.topics.len = 0;
    for (int32_t i = 0; i < r->forward.mirrors.len && !arena->exhausted; i++) {
        const struct describe_links_response_mirror *m = r->topics[i].mirror;

        if (r->topics[i].action != CONTINUE && r->topics[i].action != COPY_AGAIN) {
            continue;
        }
        struct alter_mirrors_request_topic *topic = &rq.topics.at[rq.topics.len++];
        *topic = (struct alter_mirrors_request_topic){
            .name = m->name,
            .topic_id = m->source_topic_id,
            .source_topic_id = m->topic_id,
            .kept_ends = r->topics[i].kept_ends,
            .ended_ms = m->state_ms,
            .end_offsets = int64_array_new(arena, m->partitions.len)};
        /* The broker compares only offsets. Zeros make it stop a topic whose records differ at equal offsets. */
        for (int32_t k = 0; k < topic->end_offsets.len; k++) {
            topic->end_offsets.at[k] = r->topics[i].action == CONTINUE || r->topics[i].is_longer
                                           ? MAX(m->partitions.at[k].copy_end_offset, (int64_t)0)
                                           : 0;
        }
    }
    return rq.topics.len == 0 && !arena->exhausted ? CLI_OK
                                                   : link_alter_mirrors(r->old, &rq, &accepted);
}

static struct bytes pending_read_only(struct link_wait *w, struct arena *arena,
                                      const struct describe_links_response_link *link)
{
    const struct reversal *r = CONTAINER_OF(w, struct reversal, wait);

    for (int32_t i = 0; i < r->forward.mirrors.len; i++) {
        const struct reversed_topic *t = &r->topics[i];
        const struct describe_links_response_mirror *m = link_find_mirror(link, t->mirror->name);

        if ((t->action == CONTINUE || t->action == COPY_AGAIN) &&
            (m == NULL || link_mirror_has_ended(m) || link_mirror_is(m, "reversing"))) {
            return arena_format(arena, "%.*s is not read-only yet", BYTES_ARG(t->mirror->name));
        }
    }
    return BYTES_NULL;
}

/* ---- saving and removing ---- */

/* A producer may have written to a topic since the plan was made. */
static int check_plan(struct reversal *r)
{
    for (int32_t i = 0; i < r->forward.mirrors.len; i++) {
        struct reversed_topic *t = &r->topics[i];
        const struct describe_links_response_mirror *m =
            link_find_mirror(&r->reverse, t->mirror->name);
        const bool has_stopped = m != NULL && link_mirror_is(m, "stopped");

        if (t->action == CONTINUE && has_stopped) {
            return cli_fail(r->old, CLI_PARTLY, "%.*s got more records before it became read-only",
                            BYTES_ARG(t->mirror->name));
        }
        t->action = t->action == COPY_AGAIN && !has_stopped ? CONTINUE : t->action;
    }
    return CLI_OK;
}

static enum err save_topic(struct reversal *r, struct reversed_topic *t, struct reversal_plan *x)
{
    const struct bytes directory = cli_value(r->old, CLI_OPT_SAVE_TO);

    TRY(load_topic(r, t, x));
    if (t->action == COPY_AGAIN ? x->stopped == NULL
                                : !uuid_equal(x->old.topic.topic_id, t->mirror->source_topic_id)) {
        return fail(ERR_USAGE, "the topic has changed");
    }
    TRY(compare_topic(r, t, x));
    if (t->action == CONTINUE && !x->can_continue) {
        return fail(ERR_USAGE, "the topic has got more records");
    }
    /* Only a stopped mirror reports whether it must be emptied. */
    TRY(find_losses(r, t, x));
    if (t->also_lost.len > 0 && !cli_has(r->old, CLI_OPT_FORCE)) {
        err_crumbs_reset();
        return fail(ERR_USAGE, "it would also lose %.*s", BYTES_ARG(t->also_lost));
    }
    if (directory.len > 0) {
        return extra_records_save(x, directory, t->extra, t->files);
    }
    TRY(extra_records_count(x, t->extra));
    return extra_total(t) == 0 ? OK : fail(ERR_USAGE, "--save-to is missing");
}

static int truncate_topic(struct reversal *r, struct reversed_topic *t,
                          const struct reversal_plan *x)
{
    struct alter_mirrors_request rq = link_mirrors_request(r->old, "truncate");
    struct alter_mirrors_request_topic topic = {
        .name = t->mirror->name,
        .topic_id = t->mirror->source_topic_id,
        .source_topic_id = t->mirror->topic_id,
        .end_offsets = int64_array_new(r->old->arena, x->old.topic.partitions.len),
        .kept_ends = t->kept_ends,
        .stopped_ms = x->stopped->state_ms};
    struct alter_mirrors_response_topics accepted;

    for (enum extra_kind kind = 0; kind < EXTRA_KINDS; kind++) {
        ASSERT(t->extra[kind] == 0 || t->files[kind].len > 0);
    }
    for (int32_t i = 0; i < topic.end_offsets.len; i++) {
        topic.end_offsets.at[i] = x->partitions[i].new_end;
    }
    t->stopped_ms = topic.stopped_ms;
    rq.topics = (struct alter_mirrors_request_topics){&topic, 1};
    rq.accept_loss = x->has_gap;
    const int exit = reversal_groups_rewind(x, &r->old_groups);

    return exit == CLI_OK ? link_alter_mirrors(r->old, &rq, &accepted) : exit;
}

/* Saves the topics with this action, and truncates those that need it. A later run skips a topic that continues, so its older records
 * are saved before it becomes a mirror. */
static int save_topics(struct reversal *r, enum action action)
{
    int exit = CLI_OK;

    for (int32_t i = 0; exit == CLI_OK && i < r->forward.mirrors.len; i++) {
        struct reversed_topic *t = &r->topics[i];
        struct reversal_plan x;

        if (t->action != action || (action == CONTINUE && extra_total(t) == 0)) {
            continue;
        }
        if (save_topic(r, t, &x) != OK) {
            return cli_fail(r->old, CLI_PARTLY, "cannot save the records of %.*s: %s",
                            BYTES_ARG(t->mirror->name), err_reason());
        }
        for (enum extra_kind kind = 0; kind < EXTRA_KINDS; kind++) {
            if (t->files[kind].at != NULL) {
                (void)cli_fail(r->old, CLI_OK, "saved %.*s", BYTES_ARG(t->files[kind]));
            }
        }
        exit = action == COPY_AGAIN && r->can_truncate ? truncate_topic(r, t, &x) : CLI_OK;
    }
    return exit;
}

static int delete_topics(const struct reversal *r)
{
    struct cli *c = r->old;
    struct delete_topics_request rq;
    struct delete_topics_response rs;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_DELETE_TOPICS, .request = &rq, .response = &rs};
    int exit = CLI_OK;

    delete_topics_request_init(&rq);
    rq.timeout_ms = (int32_t)MIN(client_timeout_ms(c->client), INT32_MAX);
    rq.topics = delete_topics_request_topics_new(c->arena, r->forward.mirrors.len);
    rq.topics.len = 0;
    for (int32_t i = 0; i < r->forward.mirrors.len && rq.topics.at != NULL; i++) {
        if (r->topics[i].action == COPY_AGAIN) {
            rq.topics.at[rq.topics.len++] = (struct delete_topics_request_topic){
                .topic_id = r->topics[i].mirror->source_topic_id};
        }
    }
    if (rq.topics.len == 0) {
        return CLI_OK;
    }
    enum err e = client_do(c->client, &call, c->arena);
    if (e != OK) {
        return cli_fail_err(c, e, "cannot delete the topics");
    }
    for (int32_t i = 0; i < rs.responses.len; i++) {
        const struct delete_topics_response_topic *topic = &rs.responses.at[i];

        if (topic->error_code != KAFKA_NONE && topic->error_code != KAFKA_UNKNOWN_TOPIC_ID) {
            exit = cli_fail_kafka(c, topic->name.len > 0 ? topic->name : BYTES("delete"),
                                  topic->error_code, topic->error_message);
        }
    }
    return exit;
}

static struct bytes pending_mirrors(struct link_wait *w, struct arena *arena,
                                    const struct describe_links_response_link *link)
{
    const struct reversal *r = CONTAINER_OF(w, struct reversal, wait);

    for (int32_t i = 0; i < r->forward.mirrors.len; i++) {
        const struct reversed_topic *t = &r->topics[i];
        const struct describe_links_response_mirror *m = link_find_mirror(link, t->mirror->name);

        if (m != NULL && r->can_truncate &&
            (link_mirror_is(m, "reversing") ||
             (t->action == COPY_AGAIN && m->state_ms <= t->stopped_ms &&
              !link_mirror_is(m, "copying")))) {
            return arena_format(arena, "%.*s is not truncated yet", BYTES_ARG(t->mirror->name));
        }
        if ((t->action == COPY || (t->action == COPY_AGAIN && !r->can_truncate)) &&
            (m == NULL || uuid_equal(m->topic_id, t->mirror->source_topic_id))) {
            return arena_format(arena, "the link has not created %.*s yet. %.*s",
                                BYTES_ARG(t->mirror->name), BYTES_ARG(link->message));
        }
    }
    return BYTES_NULL;
}

static int check_truncated(const struct reversal *r)
{
    for (int32_t i = 0; i < r->forward.mirrors.len; i++) {
        const struct describe_links_response_mirror *m =
            link_find_mirror(&r->reverse, r->topics[i].mirror->name);

        if (has_stopped_for_records(m) &&
            uuid_equal(m->topic_id, r->topics[i].mirror->source_topic_id)) {
            return cli_fail(r->old, CLI_PARTLY, "%.*s has stopped. %.*s", BYTES_ARG(m->name),
                            BYTES_ARG(m->message));
        }
    }
    return CLI_OK;
}

/* The link is resumed before the deletion, so that it takes the names before a client can create the topics again. */
static int execute(struct reversal *r)
{
    struct alter_link_request resume;
    int exit = make_read_only(r);

    alter_link_request_init(&resume);
    resume.name = r->forward.name;
    resume.paused = 0;
    r->wait = (struct link_wait){.pending = pending_read_only, .limit_ms = WAIT_MS};
    exit = exit == CLI_OK ? link_wait(r->old, &r->wait, &r->reverse) : exit;
    exit = exit == CLI_OK ? check_plan(r) : exit;
    r->has_old_groups = false; /* they may have read on since the plan was made */
    exit = exit == CLI_OK ? save_topics(r, COPY_AGAIN) : exit;
    exit = exit == CLI_OK ? link_alter(r->old, &resume) : exit;
    exit = exit == CLI_OK && !r->can_truncate ? delete_topics(r) : exit;
    r->wait.pending = pending_mirrors;
    exit = exit == CLI_OK ? link_wait(r->old, &r->wait, &r->reverse) : exit;
    exit = exit == CLI_OK ? check_truncated(r) : exit;
    return exit == CLI_OK
               ? print_topics(r)
               : cli_fail(r->old, CLI_PARTLY,
                          "the reversal is not finished; run the command again to continue");
}

static int reverse(struct reversal *r)
{
    struct plan_link_response trial = {0};
    int exit = load_links(r);

    exit = exit == CLI_OK ? link_options_plan(r->old, &r->options, true, &trial) : exit;
    if (exit == CLI_OK && !bytes_equal(trial.source_cluster_id, r->new_id)) {
        return cli_fail(r->old, CLI_REFUSED,
                        "the brokers reach another cluster at --source than this command does");
    }
    r->rights.user = trial.owner;
    exit = exit == CLI_OK ? plan(r) : exit;
    if (exit == CLI_OK && cli_has(r->old, CLI_OPT_DRY_RUN)) {
        return cli_fail(r->old, print_topics(r), "dry run: nothing was changed");
    }
    exit = exit == CLI_OK ? confirm(r) : exit;
    exit = exit == CLI_OK ? save_topics(r, CONTINUE) : exit;
    exit = exit == CLI_OK ? reversal_rights_apply(r->old, r->new_id, &r->rights) : exit;
    exit = exit == CLI_OK ? put_link(r) : exit;
    return exit == CLI_OK ? execute(r) : exit;
}

int command_link_reverse(struct cli *c)
{
    struct reversal r = {.old = c, .new = ARENA_NEW(c->arena, struct cli)};

    if (r.new == NULL) {
        return cli_fail(c, CLI_REFUSED, "out of memory");
    }
    int exit = link_options_read(c, &r.options);

    if (exit != CLI_OK) {
        return exit;
    }
    if (r.options.link.bootstrap_servers.len == 0) {
        return cli_fail(c, CLI_USAGE,
                        "name the cluster that took over with --source, and the old cluster with "
                        "-b\n  for example: %s",
                        c->command->examples[0]);
    }
    link_source_init(c, &r.options, r.options.link.bootstrap_servers, r.new);
    arena_init(&r.scratch, TOPIC_BYTES_MAX);
    exit = reverse(&r);
    arena_deinit(&r.scratch);
    link_source_close(r.new);
    return exit;
}
