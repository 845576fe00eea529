/* tools/commands/cmd_link_reverse.c: `weir link reverse` makes the old cluster's topics mirrors of the new cluster.
 *
 * It runs against the old cluster, as `create` runs against the cluster that receives the copy.
 *
 * FLOW     plan -> confirm -> create the link, paused -> make the topics read-only -> save the extra records of those that stopped ->
 *          resume the link -> delete those topics, which the link then copies again
 * FAILURE  It keeps no state: every run plans from what both clusters report. A topic is deleted only while it is read-only, by its
 *          id, and after its file is durable.
 */
#include "tools/cli/cli_internal.h"

#include "schema/delete_topics.h"
#include "tools/links/extra_records.h"
#include "tools/links/link_options.h"
#include "tools/links/link_wait.h"
#include "tools/links/stray_topics.h"

enum { TOPIC_BYTES_MAX = 256 << 20, WAIT_MS = 60000 };

enum action {
    CONTINUE,   /* the old topic ends where the copying did */
    COPY_AGAIN, /* it has more, so it is saved and deleted */
    COPY,       /* the old cluster no longer has it */
    DONE,       /* it is a mirror of the new topic already */
    CONFLICT,   /* the old cluster has another topic of this name */
    ONLY_HERE,  /* the new cluster never copied it, or has deleted it */
};

struct reversed_topic {
    const struct describe_links_response_mirror *mirror; /* on the new cluster */
    enum action action;
    bool is_longer; /* a partition ends after the copy did */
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
    enum err e = link_query(r->old, r->old->arena, r->forward.name, false, &rs);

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
    exit = link_cluster_id(r->new, &r->new_id);
    exit = exit == CLI_OK ? check_forward(r) : exit;
    return exit == CLI_OK ? find_reverse(r) : exit;
}

/* ---- the plan ---- */

static enum err load_topic(struct reversal *r, const struct reversed_topic *t,
                           struct extra_records *x)
{
    arena_reset(&r->scratch);
    x->mirror = t->mirror;
    if (topic_side_load(r->new, &r->scratch, t->mirror->name, &x->new) != OK) {
        return ERR_CLOSED;
    }
    return topic_side_load(r->old, &r->scratch, t->mirror->name, &x->old);
}

static enum err plan_topic(struct reversal *r, struct reversed_topic *t)
{
    const struct describe_links_response_mirror *own =
        link_find_mirror(&r->reverse, t->mirror->name);
    const bool is_pair = own != NULL && uuid_equal(own->source_topic_id, t->mirror->topic_id);
    const bool is_original = own == NULL || uuid_equal(own->topic_id, t->mirror->source_topic_id);
    struct extra_records x;
    bool can_continue;

    if (is_pair && link_mirror_has_ended(own) &&
        (!is_original || own->state_ms > t->mirror->state_ms)) {
        err_crumbs_reset();
        return fail(ERR_USAGE, "this cluster took over last, so swap -b and --source");
    }
    if (is_pair && !link_mirror_has_ended(own) &&
        (!is_original || !(link_mirror_is(own, "stopped") || link_mirror_is(own, "reversing")))) {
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
    TRY(extra_records_can_continue(&x, &can_continue));
    for (int32_t i = 0; i < MIN(x.old.topic.partitions.len, t->mirror->partitions.len); i++) {
        t->is_longer |=
            x.old.ends[i].offset > MAX(t->mirror->partitions.at[i].copy_end_offset, (int64_t)0);
    }
    t->action =
        can_continue && !(is_pair && link_mirror_is(own, "stopped")) ? CONTINUE : COPY_AGAIN;
    return t->action == CONTINUE ? OK : extra_records_count(&x, t->extra);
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
    return CLI_OK;
}

static int64_t extra_total(const struct reversed_topic *t)
{
    return t->extra[EXTRA_COMMITTED] + t->extra[EXTRA_UNFINISHED];
}

/* Returns false for a conflict. */
static bool add_row(struct cli *c, struct cli_table *table, struct bytes name,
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
    if (t->action == CONFLICT) {
        (void)cli_fail(c, CLI_OK,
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
                                                {"FILE", "file", CLI_TEXT}};
    struct cli_table *table = cli_table_begin(r->old, columns, COUNT_OF(columns));
    bool is_complete = true;

    for (int32_t i = 0; i < r->forward.mirrors.len; i++) {
        is_complete &= add_row(r->old, table, r->topics[i].mirror->name, &r->topics[i]);
    }
    for (int32_t i = 0; i < r->strays.len; i++) {
        const struct stray_topic *stray = &r->strays.at[i];

        is_complete &=
            add_row(r->old, table, stray->name,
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

    for (int32_t i = 0; i < r->forward.mirrors.len; i++) {
        const struct reversed_topic *t = &r->topics[i];

        deleted += t->action == COPY_AGAIN;
        extra += extra_total(t);
        if (t->action == COPY_AGAIN) {
            (void)cli_fail(c, CLI_OK, "%.*s: %" PRId64 " record%s only on %.*s",
                           BYTES_ARG(t->mirror->name), extra_total(t),
                           extra_total(t) == 1 ? " is" : "s are", BYTES_ARG(cli_bootstrap(c)));
        }
    }
    if (extra > 0 && cli_value(c, CLI_OPT_SAVE_TO).len == 0) {
        return cli_fail(c, CLI_USAGE,
                        "name a directory for these records with --save-to DIRECTORY");
    }
    struct bytes more =
        deleted == 0 ? BYTES("")
                     : arena_format(c->arena, ", and delete and copy again %d of them", deleted);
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
        (void)cli_fail(r->old, CLI_OK,
                       "warning: schemas are copied only with --source-registry URL");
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

/* ---- saving and deleting ---- */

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

static enum err save_topic(struct reversal *r, struct reversed_topic *t)
{
    const struct bytes directory = cli_value(r->old, CLI_OPT_SAVE_TO);
    struct extra_records x;

    TRY(load_topic(r, t, &x));
    if (directory.len > 0) {
        return extra_records_save(&x, directory, t->extra, t->files);
    }
    TRY(extra_records_count(&x, t->extra));
    return extra_total(t) == 0 ? OK : fail(ERR_USAGE, "--save-to is missing");
}

static int save_topics(struct reversal *r)
{
    for (int32_t i = 0; i < r->forward.mirrors.len; i++) {
        struct reversed_topic *t = &r->topics[i];

        if (t->action == COPY_AGAIN && save_topic(r, t) != OK) {
            return cli_fail(r->old, CLI_PARTLY, "cannot save the records of %.*s: %s",
                            BYTES_ARG(t->mirror->name), err_reason());
        }
        for (enum extra_kind kind = 0; kind < EXTRA_KINDS; kind++) {
            if (t->files[kind].at != NULL) {
                (void)cli_fail(r->old, CLI_OK, "saved %.*s", BYTES_ARG(t->files[kind]));
            }
        }
    }
    return CLI_OK;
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

        if ((t->action == COPY || t->action == COPY_AGAIN) &&
            (m == NULL || uuid_equal(m->topic_id, t->mirror->source_topic_id))) {
            return arena_format(arena, "the link has not created %.*s yet. %.*s",
                                BYTES_ARG(t->mirror->name), BYTES_ARG(link->message));
        }
    }
    return BYTES_NULL;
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
    exit = exit == CLI_OK ? save_topics(r) : exit;
    exit = exit == CLI_OK ? link_alter(r->old, &resume) : exit;
    exit = exit == CLI_OK ? delete_topics(r) : exit;
    r->wait.pending = pending_mirrors;
    exit = exit == CLI_OK ? link_wait(r->old, &r->wait, &r->reverse) : exit;
    return exit == CLI_OK
               ? print_topics(r)
               : cli_fail(r->old, CLI_PARTLY,
                          "the reversal is not finished; run the command again to continue");
}

static int reverse(struct reversal *r)
{
    struct plan_link_response trial;
    int exit = load_links(r);

    exit = exit == CLI_OK ? link_options_plan(r->old, &r->options, true, &trial) : exit;
    if (exit == CLI_OK && !bytes_equal(trial.source_cluster_id, r->new_id)) {
        return cli_fail(r->old, CLI_REFUSED,
                        "the brokers reach another cluster at --source than this command does");
    }
    exit = exit == CLI_OK ? plan(r) : exit;
    if (exit == CLI_OK && cli_has(r->old, CLI_OPT_DRY_RUN)) {
        return cli_fail(r->old, print_topics(r), "dry run: nothing was changed");
    }
    exit = exit == CLI_OK ? confirm(r) : exit;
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
