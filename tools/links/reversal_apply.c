/* tools/links/reversal_apply.c: makes the old cluster's topics read-only, saves their extra records, and truncates them.
 *
 * A producer may write until a topic is read-only, so each topic is compared again before any record is removed.
 */
#include "tools/links/reversal.h"

#include "schema/delete_topics.h"

enum { WAIT_MS = 60000 };

/* ---- making the topics read-only ---- */

/* A paused link creates no topics, so it cannot take a name before the old topic is reversed. */
static int put_link(struct reversal *r)
{
    struct alter_link_request *link = &r->options.link;

    link->paused = 1;
    if (r->forward.registry_url.len > 0 && link->registry_url.len == 0 &&
        r->reverse.registry_url.len == 0) {
        cli_note(r->old,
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

        if (r->topics[i].action != REVERSAL_CONTINUE &&
            r->topics[i].action != REVERSAL_COPY_AGAIN) {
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
        /* The broker compares only end offsets. If the records differ at equal offsets, send zeros so that the
         * broker stops the mirror. */
        for (int32_t k = 0; k < topic->end_offsets.len; k++) {
            topic->end_offsets.at[k] =
                r->topics[i].action == REVERSAL_CONTINUE || r->topics[i].is_longer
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

        if ((t->action == REVERSAL_CONTINUE || t->action == REVERSAL_COPY_AGAIN) &&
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

        if (t->action == REVERSAL_CONTINUE && has_stopped) {
            return cli_fail(r->old, CLI_PARTLY, "%.*s got more records before it became read-only",
                            BYTES_ARG(t->mirror->name));
        }
        t->action =
            t->action == REVERSAL_COPY_AGAIN && !has_stopped ? REVERSAL_CONTINUE : t->action;
    }
    return CLI_OK;
}

static enum err save_topic(struct reversal *r, struct reversed_topic *t, struct reversal_plan *x)
{
    const struct bytes directory = cli_value(r->old, CLI_OPT_SAVE_TO);
    const struct reversed_topic confirmed = *t;

    TRY(reversal_load_topic(r, t, x));
    if (t->action == REVERSAL_COPY_AGAIN
            ? x->stopped == NULL
            : !uuid_equal(x->old.topic.topic_id, t->mirror->source_topic_id)) {
        return fail(ERR_USAGE, "the topic has changed");
    }
    TRY(reversal_compare_topic(r, t, x));
    if (t->action == REVERSAL_CONTINUE && !x->can_continue) {
        return fail(ERR_USAGE, "the topic has got more records");
    }
    if (t->emptied_count > confirmed.emptied_count) {
        err_crumbs_reset();
        return fail(ERR_USAGE,
                    "a partition must now be emptied, which the plan did not say; check the new "
                    "plan with --dry-run");
    }
    TRY(reversal_find_losses(r, t, x));
    if (t->also_lost.len > 0 && !bytes_equal(t->also_lost, confirmed.also_lost)) {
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

    CLI_TRY(reversal_groups_rewind(x, &r->old_groups));
    return link_alter_mirrors(r->old, &rq, &accepted);
}

/* Saves the topics with this action, and truncates those that need it. A later run skips a topic that continues, so its older records
 * are saved before it becomes a mirror. */
static int save_topics(struct reversal *r, enum reversal_action action)
{
    for (int32_t i = 0; i < r->forward.mirrors.len; i++) {
        struct reversed_topic *t = &r->topics[i];
        struct reversal_plan x;

        if (t->action != action || (action == REVERSAL_CONTINUE && extra_total(t) == 0)) {
            continue;
        }
        if (save_topic(r, t, &x) != OK) {
            return cli_fail(r->old, CLI_PARTLY, "cannot save the records of %.*s: %s",
                            BYTES_ARG(t->mirror->name), err_reason());
        }
        for (enum extra_kind kind = 0; kind < EXTRA_KINDS; kind++) {
            if (t->files[kind].at != NULL) {
                cli_note(r->old, "saved %.*s", BYTES_ARG(t->files[kind]));
            }
        }
        CLI_TRY(action == REVERSAL_COPY_AGAIN && r->can_truncate ? truncate_topic(r, t, &x)
                                                                 : CLI_OK);
    }
    return CLI_OK;
}

static int delete_topics(const struct reversal *r)
{
    struct cli *c = r->old;
    struct delete_topics_request rq;
    struct delete_topics_response rs;
    int exit = CLI_OK;

    delete_topics_request_init(&rq);
    rq.timeout_ms = (int32_t)MIN(client_timeout_ms(c->client), INT32_MAX);
    rq.topics = delete_topics_request_topics_new(c->arena, r->forward.mirrors.len);
    rq.topics.len = 0;
    for (int32_t i = 0; i < r->forward.mirrors.len && rq.topics.at != NULL; i++) {
        if (r->topics[i].action == REVERSAL_COPY_AGAIN) {
            rq.topics.at[rq.topics.len++] = (struct delete_topics_request_topic){
                .topic_id = r->topics[i].mirror->source_topic_id};
        }
    }
    if (rq.topics.len == 0) {
        return CLI_OK;
    }
    CLI_TRY(cli_call(c, API_DELETE_TOPICS, &rq, &rs, "cannot delete the topics"));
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
             (t->action == REVERSAL_COPY_AGAIN && m->state_ms <= t->stopped_ms &&
              !link_mirror_is(m, "copying")))) {
            return arena_format(arena, "%.*s is not truncated yet", BYTES_ARG(t->mirror->name));
        }
        if ((t->action == REVERSAL_COPY ||
             (t->action == REVERSAL_COPY_AGAIN && !r->can_truncate)) &&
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

    CLI_TRY(make_read_only(r));
    alter_link_request_init(&resume);
    resume.name = r->forward.name;
    resume.paused = 0;
    r->wait = (struct link_wait){.pending = pending_read_only, .limit_ms = WAIT_MS};
    CLI_TRY(link_wait(r->old, &r->wait, &r->reverse));
    CLI_TRY(check_plan(r));
    r->has_old_groups = false; /* the groups may have advanced since the plan was made */
    CLI_TRY(save_topics(r, REVERSAL_COPY_AGAIN));
    CLI_TRY(link_alter(r->old, &resume));
    CLI_TRY(r->can_truncate ? CLI_OK : delete_topics(r));
    r->wait.pending = pending_mirrors;
    CLI_TRY(link_wait(r->old, &r->wait, &r->reverse));
    return check_truncated(r);
}

int reversal_apply(struct reversal *r)
{
    CLI_TRY(save_topics(r, REVERSAL_CONTINUE));
    CLI_TRY(reversal_rights_apply(r->old, r->new_id, &r->rights));
    CLI_TRY(put_link(r));
    return execute(r) == CLI_OK
               ? CLI_OK
               : cli_fail(r->old, CLI_PARTLY,
                          "the reversal is not finished; run the command again to continue");
}
