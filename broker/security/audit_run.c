/* broker/security/audit_run.c: reads and writes audit.state. Any content other than a number means an unclean shutdown.
 *
 * Leftover journal files also show an unclean shutdown, but they are not enough: a run that appended nothing leaves no journal files.
 */
#include "broker/security/audit_run.h"

#include "base/durable_file.h"
#include "base/log.h"
#include "storage/store.h"

#include <stdio.h>

#define FILE_NAME "audit.state"

enum { CONTENT_BYTES_MAX = 32 };

static enum err save(const struct node *n, struct bytes content)
{
    enum err e = small_file_write(n->env, n->data_dir, FILE_NAME, content);

    if (e != OK) {
        log_warn("cannot write " FILE_NAME "; the next startup record may report a gap",
                 "reason=\"%s\"", err_cause(e));
    }
    return e;
}

/* Deletes the file, which works on a full disk. Otherwise the last run's clean shutdown would be attributed to this run. */
static void forget(const struct node *n)
{
    char path[ENV_PATH_BYTES + sizeof("/" FILE_NAME)];

    (void)snprintf(path, sizeof(path), "%s/" FILE_NAME, n->data_dir);
    if (env_unlink(n->env, path) == OK) {
        (void)env_sync_dir(n->env,
                           n->data_dir); /* best effort: save() has already logged a warning */
    }
}

struct audit_last_run audit_run_begin(const struct node *n)
{
    struct audit_last_run last = {.shutdown = AUDIT_SHUTDOWN_UNCLEAN};
    uint8_t content[CONTENT_BYTES_MAX];
    size_t len = 0;
    int64_t unwritten = 0;
    enum err e = small_file_read(n->env, n->data_dir, FILE_NAME, content, sizeof(content), &len);
    bool has_journal = store_recover_unclean(n->recovery);

    if (!has_journal && e == ERR_NOT_FOUND) {
        last.shutdown = AUDIT_SHUTDOWN_UNKNOWN;
    } else if (!has_journal && e == OK &&
               bytes_to_i64(bytes_trim((struct bytes){content, len}), &unwritten) == OK &&
               unwritten >= 0) {
        last = (struct audit_last_run){AUDIT_SHUTDOWN_CLEAN, unwritten};
    }
    if (save(n, BYTES("running")) != OK) {
        forget(n);
    }
    return last;
}

void audit_run_end(const struct node *n, uint64_t unwritten)
{
    char content[CONTENT_BYTES_MAX];

    (void)snprintf(content, sizeof(content), "%" PRIu64, unwritten);
    (void)save(n, bytes_of(content));
}
