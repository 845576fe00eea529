/* broker/backup/save.c: stores the catalog: its changed pages, each twice, and then a head.
 *
 * A listing follows the head. If it shows a later head, another writer has been at work, perhaps in a copy of the cluster.
 */
#include "broker/backup/writer.h"

#include "broker/backup/expiry.h"
#include "broker/tiering/store_fence.h"

enum { EXTRA_PAGES = 32 };

static void write_page(struct task *t);

static void note_later_head(struct task *t, const struct object_entry *entry)
{
    struct backup_object head;

    backup_session_of(t)->is_over |= backup_key_parse(entry->key, &head) == BACKUP_KEY_OBJECT;
}

static void heads_listed(struct task *t)
{
    struct backup_session *s = backup_session_of(t);

    if (!backup_job_stops(t)) {
        s->reader.catalog.head = s->object;
        s->reader.catalog.is_unsaved = false;
        s->saved(t);
    }
}

static void head_written(struct task *t)
{
    struct backup_session *s = backup_session_of(t);
    struct bytes name = bytes_of(s->reader.catalog.name);

    if (!backup_job_stops(t)) {
        store_task_scan(t, backup_folder(t->arena, name, BACKUP_HEADS),
                        backup_key(t->arena, name, BACKUP_HEADS, s->object), note_later_head,
                        heads_listed);
    }
}

void backup_save_head(struct task *t, task_step *next)
{
    struct backup_session *s = backup_session_of(t);
    struct backup_catalog *c = &s->reader.catalog;

    s->saved = next;
    s->object = backup_new_object(s);
    c->keep_ms = image_backup(t->core->image).keep_ms;
    c->is_enabled = s->update.state == BACKUP_ENABLED;
    store_fence_put(t, backup_key(t->arena, bytes_of(c->name), BACKUP_HEADS, s->object),
                    backup_head_encode(c, s->object.id, image_cluster_id(t->core->image), t->arena),
                    head_written);
}

static bool page_fails(struct task *t)
{
    if (t->err != OK || t->arena->exhausted) {
        backup_catalog_forget_pages(&backup_session_of(t)->reader.catalog);
    }
    return backup_job_stops(t);
}

static void write_copy(struct task *t)
{
    struct backup_session *s = backup_session_of(t);

    if (!page_fails(t)) {
        store_task_put(
            t,
            backup_page_entry(&s->reader.catalog, s->reader.catalog.pages.len - 1, 1, t->arena).key,
            s->page, write_page);
    }
}

static void write_page(struct task *t)
{
    struct backup_session *s = backup_session_of(t);
    struct backup_catalog *c = &s->reader.catalog;

    if (page_fails(t)) {
        return;
    }
    arena_reset(t->arena);
    s->page = backup_page_encode(c, backup_new_object(s), t->arena);
    if (s->page.at != NULL) {
        store_task_put(t, backup_page_entry(c, c->pages.len - 1, 0, t->arena).key, s->page,
                       write_copy);
    } else if (!page_fails(t)) {
        s->base_pages = s->is_rewriting ? c->pages.len : s->base_pages;
        backup_catalog_prune(c);
        backup_save_head(t, s->saved);
    }
}

void backup_save(struct task *t, task_step *next)
{
    struct backup_session *s = backup_session_of(t);
    struct backup_catalog *c = &s->reader.catalog;

    if (c->pages.len > 2 * s->base_pages + EXTRA_PAGES) {
        backup_catalog_forget_pages(c);
    }
    s->saved = next;
    s->is_rewriting = c->pages.len == 0;
    s->update.damaged_count = backup_count_damaged(c);
    write_page(t);
}
