/* broker/restore/restore_risks.c: finds the ways in which a restore would differ from its checkpoint, before it begins.
 *
 * One option accepts all risks, so a refusal names all of them.
 */
#include "broker/restore/restore_plan.h"

#include "base/err_explain.h"
#include "broker/checkpoint/definitions.h"
#include "broker/metadata/schema_records.h"
#include "broker/security/authorizer.h"

static bool follows_other_restore(struct restore_plan *p)
{
    const struct backup_restore_record *earlier =
        image_latest_restore(p->reader.store.task.core->image, true);

    if (earlier == NULL || (earlier->checkpoint_id == p->record.checkpoint_id &&
                            bytes_equal(earlier->source, p->record.source))) {
        return false;
    }
    restore_plan_say(p, &p->notes,
                     "the users, passwords, ACLs and settings of an earlier restore stay, even if "
                     "this checkpoint has others; new data directories avoid that");
    return true;
}

static bool opens_topics(struct restore_plan *p)
{
    const struct config *config = p->reader.store.task.core->config;

    if (p->record.skips_acls || !p->reader.checkpoint.has_authorizer || p->topics.allows_everyone ||
        !access_is_enabled(config) || !config_bool(config, CONFIG_ALLOW_EVERYONE_IF_NO_ACL_FOUND)) {
        return false;
    }
    restore_plan_say(p, &p->notes,
                     "only this cluster has allow.everyone.if.no.acl.found, so everybody can use "
                     "the topics and groups that have no ACL");
    return true;
}

static bool splits_transactions(struct restore_plan *p)
{
    struct bytes example = BYTES("");
    int64_t partitions = 0;

    for (int32_t i = 0; i < p->topics.len; i++) {
        if (p->topics.at[i].saved->is_mirror) {
            example = p->topics.at[i].saved->name;
            partitions += p->topics.at[i].saved->partition_count;
        }
    }
    if (partitions > 0) {
        restore_plan_say(p, &p->notes,
                         "a link was still copying %" PRId64
                         " partitions, such as those of %.*s, so their last transactions may come "
                         "back in part; a backup of the link's source avoids that",
                         partitions, BYTES_ARG(example));
        restore_plan_say(
            p, &p->notes,
            "mirrors such as %.*s come back as writable topics, and no link continues them",
            BYTES_ARG(example));
    }
    return partitions > 0;
}

/* A record may carry the id of any subject. The schemas stay deleted, because somebody has erased them on purpose. */
static enum err name_deleted_schemas(struct restore_plan *p, struct arena *scratch)
{
    const struct checkpoint_section *s = checkpoint_find(&p->reader.checkpoint, SECTION_SCHEMAS, 0);
    const struct schema_store *here = image_schemas(p->reader.store.task.core->image);
    struct stored_schema schema;
    struct definition d;

    for (struct bytes rest = s == NULL ? BYTES_NULL : s->data; rest.len > 0; arena_reset(scratch)) {
        TRY(definition_next(&rest, scratch, &d));
        const struct subject_version_record *r = d.record;

        if (d.type == &subject_version_record_message &&
            p->record.missing.len < RESTORE_LINES_MAX &&
            !schema_store_schema(here, schema_subject_context(r->subject), r->id, &schema)) {
            restore_plan_say(p, &p->record.missing,
                             "schema %d of subject %.*s, which was deleted permanently; if the "
                             "records need it, restore the topic in a spare cluster",
                             r->id, BYTES_ARG(r->subject));
        }
    }
    return OK;
}

void restore_plan_check_risks(struct restore_plan *p, bool accepts)
{
    struct task *t = &p->reader.store.task;
    bool has_risk = splits_transactions(p);
    struct arena scratch;

    if (p->record.topic.len == 0) {
        has_risk |= follows_other_restore(p);
        has_risk |= opens_topics(p);
    } else if (p->is_own && !p->record.skips_schemas) {
        arena_init(&scratch, t->arena->bytes_max);
        const enum err e = name_deleted_schemas(p, &scratch);

        arena_deinit(&scratch);
        if (e != OK) {
            store_task_fail(t, e, "the checkpoint's schemas cannot be read: %s", err_explain(e));
        }
    }
    if (!restore_plan_is_copy(p)) {
        (void)restore_plan_add_positions(p); /* for its notes; the restore reports a failure */
    }
    if (has_risk && !accepts && t->err == OK) {
        store_task_fail(t, ERR_USAGE,
                        "nothing was restored; avoid the risks above, or accept them with --force");
    }
}
