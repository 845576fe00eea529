/* broker/cluster/replaced_logs.c: compares the name and size of each log's last file with the inventories.
 *
 * Any of the node's inventories may list it, because an operator may move a folder to another disk.
 */
#include "broker/cluster/replaced_logs.h"

#include "base/durable_file.h"
#include "base/log.h"
#include "base/sort.h"
#include "broker/cluster/directory_roster.h"
#include "broker/cluster/inventory.h"
#include "broker/core/node.h"
#include "storage/plog_raft.h"

#include <stdlib.h>

static uint64_t hash_of(const struct inventory_row *row)
{
    return bytes_hash(bytes_of(row->name), 0) + (uint64_t)row->bytes;
}

/* Includes the last slash. */
static struct bytes folder_of(const struct inventory_row *row)
{
    const char *slash = strrchr(row->name, '/');

    return bytes_slice(bytes_of(row->name), 0, slash == NULL ? 0 : (size_t)(slash - row->name) + 1);
}

static enum err add_end(struct buf *ends, const struct inventory_row *row)
{
    const uint64_t hash = hash_of(row);

    return buf_add(ends, (struct bytes){(const uint8_t *)&hash, sizeof(hash)});
}

/* Adds at least one hash. */
static enum err add_ends(struct buf *ends, struct bytes inventory)
{
    struct inventory_row row, last = {0};

    while (inventory.len > 0) {
        TRY(inventory_take_row(&inventory, &row));
        if (!bytes_equal(folder_of(&row), folder_of(&last))) {
            TRY(add_end(ends, &last));
            last = row;
        } else if (inventory_is_later(row.name, last.name)) {
            last = row;
        }
    }
    return add_end(ends, &last);
}

static enum err read_ends(struct env *env, const char *dir, int32_t tag, struct buf *ends)
{
    struct buf text;
    enum err e = inventory_read(env, dir, tag, &text);

    e = e == OK ? add_ends(ends, buf_view(&text)) : e;
    buf_deinit(&text);
    if (e != OK && e != ERR_NOMEM) {
        log_warn(
            "cannot read the inventory, so a replaced log will not be noticed; if you have "
            "restored one, check the offsets of its groups",
            "path=%s error=%s", dir, err_name(e));
    }
    return e;
}

static enum err mark_unlisted(struct env *env, const char *dir, struct bytes rows,
                              const struct buf *ends)
{
    char path[ENV_PATH_BYTES];
    struct inventory_row row;

    while (rows.len > 0) {
        TRY(inventory_take_row(&rows, &row));
        const uint64_t hash = hash_of(&row);

        if (bsearch(&hash, ends->at, ends->len / sizeof(hash), sizeof(hash), sort_compare_u64) !=
            NULL) {
            continue;
        }
        row.name[MAX(folder_of(&row).len, (size_t)1) - 1] = '\0';
        const enum err e = plog_mark_replaced(env, small_file_path(dir, row.name, path));

        if (e != OK) {
            return fail(e,
                        "cannot write to a log that was changed after the shutdown (%s): check the "
                        "owner and the free space of %s",
                        err_text(e), path);
        }
    }
    return OK;
}

static enum err mark_directory(struct env *env, const char *dir, const struct buf *ends)
{
    struct buf rows;
    enum err e = inventory_list_ends(env, dir, &rows);

    e = e == OK ? mark_unlisted(env, dir, buf_view(&rows), ends) : e;
    buf_deinit(&rows);
    return e;
}

static enum err mark_all(const struct node *n, int32_t home_tag, struct buf *ends,
                         void (*set_offline)(struct directory *d, const char *why))
{
    bool has_inventory[DIRECTORY_COUNT_MAX] = {false};

    for (int i = 0; i < directory_count(n); i++) {
        const int32_t tag = i == DIRECTORY_HOME ? home_tag
                            : n->directories->at[i].status.is_offline
                                ? 0
                                : n->directories->roster->members[i].inventory;
        const enum err e =
            tag > 0 ? read_ends(n->env, directory_path(n, i), tag, ends) : ERR_NOT_FOUND;

        TRY(e == ERR_NOMEM ? e : OK);
        has_inventory[i] = e == OK;
    }
    if (ends->len == 0) {
        return OK;
    }
    qsort(ends->at, ends->len / sizeof(uint64_t), sizeof(uint64_t), sort_compare_u64);
    for (int i = 0; i < directory_count(n); i++) {
        const enum err e =
            has_inventory[i] ? mark_directory(n->env, directory_path(n, i), ends) : OK;

        TRY(i == DIRECTORY_HOME || e == ERR_NOMEM ? e : OK);
        if (e != OK) {
            set_offline(&n->directories->at[i], err_cause(e));
        }
    }
    return OK;
}

enum err replaced_logs_mark(const struct node *n, int32_t home_tag,
                            void (*set_offline)(struct directory *d, const char *why))
{
    struct buf ends;

    buf_init(&ends, INVENTORY_BYTES_MAX);
    const enum err e = mark_all(n, home_tag, &ends, set_offline);

    buf_deinit(&ends);
    return e;
}
