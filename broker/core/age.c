/* broker/core/age.c: the count of time that has passed, and its file.
 *
 * FORMAT   "age.ms=<digits> crc32c=<8 hexadecimal digits>\n", the CRC over what stands before " crc32c".
 * FAILURE  A count that cannot be saved is one line in the log, and is tried again at the next turn of the timer: the
 *          next start goes on from an older one.
 */
#include "broker/core/age.h"

#include "base/crc32c.h"
#include "base/log.h"
#include "broker/core/node.h"
#include "broker/core/small_file.h"

#include <stdio.h>

static const char name[] = "age";

int64_t age_ms(const struct core *c)
{
    const struct age *a = &c->node->age;

    /* The clock of this core may have been read a moment before the start. */
    return a->start_ms +
           (c->now_us > a->start_us ? (int64_t)((c->now_us - a->start_us) / US_PER_MS) : 0);
}

/* ---- the file ---- */

static struct bytes print(int64_t ms, char text[AGE_TEXT_BYTES_MAX])
{
    int len = snprintf(text, AGE_TEXT_BYTES_MAX, "age.ms=%" PRId64, ms);

    len += snprintf(text + len, (size_t)(AGE_TEXT_BYTES_MAX - len), " crc32c=%08" PRIx32 "\n",
                    crc32c(0, (struct bytes){(const uint8_t *)text, (size_t)len}));
    return (struct bytes){(const uint8_t *)text, (size_t)len};
}

/* What it says is printed again: only a whole line is the same. */
static bool parse(struct bytes line, int64_t *ms)
{
    struct bytes head = BYTES("age.ms=");
    char again[AGE_TEXT_BYTES_MAX];
    ptrdiff_t end = bytes_find(line, ' ') - (ptrdiff_t)head.len;

    return bytes_starts_with(line, head) && end > 0 &&
           bytes_to_i64(bytes_slice(line, head.len, (size_t)end), ms) == OK && *ms >= 0 &&
           bytes_equal(print(*ms, again), line);
}

static void text_set(const struct core *core_0, struct age *a)
{
    a->text_len = print(age_ms(core_0), a->text).len;
}

static enum err write_text(struct env *env, const char *data_dir, const struct age *a)
{
    return small_file_write(env, data_dir, name,
                            (struct bytes){(const uint8_t *)a->text, a->text_len});
}

/* ---- while it runs ---- */

static void save(struct timer *t);

static void run(struct env_job *job)
{
    struct age *a = CONTAINER_OF(CONTAINER_OF(job, struct core_job, job), struct age, job);
    const struct node *n = CONTAINER_OF(a, struct node, age);

    a->err = write_text(n->env, n->data_dir, a);
}

static void saved(struct core *c, struct core_job *job)
{
    struct age *a = CONTAINER_OF(job, struct age, job);

    if (a->err != OK) {
        log_warn("the age of the cluster is not saved", "error=%s", err_name(a->err));
    }
    a->saving = false;
    a->timer.fire = save;
    core_timer(c, &a->timer, (uint64_t)AGE_SAVE_MS * US_PER_MS);
}

static void save(struct timer *t)
{
    struct age *a = CONTAINER_OF(t, struct age, timer);
    struct node *n = CONTAINER_OF(a, struct node, age);

    text_set(n->cores[0], a);
    a->saving = true;
    a->job = (struct core_job){.job = {.run = run, .home = n->cores[0]->poller}, .done = saved};
    env_job_submit(n->env, n->slow_lane, &a->job.job);
}

/* ---- start and stop ---- */

enum err age_open(struct core *core_0)
{
    struct node *n = core_0->node;
    struct age *a = &n->age;
    char text[AGE_TEXT_BYTES_MAX];
    size_t len;
    enum err e = small_file_read(n->env, n->data_dir, name, text, sizeof(text), &len);

    if (e == OK && !parse((struct bytes){(const uint8_t *)text, len}, &a->start_ms)) {
        log_warn("the file of the cluster's age is damaged", "path=%s/%s from=0", n->data_dir,
                 name);
        a->start_ms = 0;
    }
    a->start_us = core_0->now_us;
    a->timer.fire = save;
    core_timer(core_0, &a->timer, (uint64_t)AGE_SAVE_MS * US_PER_MS);
    return e == ERR_NOT_FOUND ? OK : e;
}

enum err age_stop(struct core *core_0)
{
    struct age *a = &core_0->node->age;

    if (a->saving) {
        return OK; /* a helper writes the file now, and it says the same */
    }
    text_set(core_0, a);
    return write_text(core_0->env, core_0->node->data_dir, a);
}
