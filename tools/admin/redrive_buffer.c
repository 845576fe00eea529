/* tools/admin/redrive_buffer.c: writes all items together, and retries a refused batch in halves.
 *
 * A batch is refused if it is too large, has an invalid record, or overlaps one of another redrive. The first half is finished before the
 * second begins, so a dead letter is skipped only when all earlier ones are done.
 */
#include "tools/admin/redrive_buffer.h"

enum { BUFFER_BYTES = 512 << 10, ARENA_BYTES_MAX = 16 << 20 };

void redrive_buffer_init(struct redrive_buffer *b, struct redrive_sender *sender)
{
    *b = (struct redrive_buffer){.sender = sender};
    arena_init(&b->arena, ARENA_BYTES_MAX);
}

void redrive_buffer_deinit(struct redrive_buffer *b)
{
    arena_deinit(&b->arena);
}

int redrive_buffer_flush(struct redrive_buffer *b)
{
    int32_t at = 0, size = b->count;
    int exit = CLI_OK;

    while (exit == CLI_OK && at < b->count) {
        const int32_t count = MIN(size, b->count - at), end = at + count;

        arena_reset(b->sender->scratch);
        exit = count == 1 ? redrive_write(b->sender, &b->items[at])
                          : redrive_write_together(b->sender, &b->items[at], count);
        while (at < b->count && b->items[at].is_done) {
            at++;
        }
        size = at < end ? count / 2 : count * 2;
    }
    if (at < b->count) {
        const struct consumed *pending = &b->items[at].letter;

        b->sender->letters->partitions[pending->partition].at = pending->offset;
    }
    b->count = 0;
    b->bytes = 0;
    arena_reset(&b->arena);
    return exit;
}

static size_t size_of(const struct consumed *r)
{
    return r->key.len + r->value.len + r->headers.len;
}

static struct consumed copy_of(struct redrive_buffer *b, struct consumed r)
{
    r.key = arena_copy(&b->arena, r.key);
    r.value = arena_copy(&b->arena, r.value);
    r.headers = arena_copy(&b->arena, r.headers);
    r.batch = &b->batch;
    return r;
}

int redrive_buffer_add(struct redrive_buffer *b, struct redrive_item item)
{
    const size_t bytes = MAX(size_of(&item.letter), size_of(&item.body));
    const bool fits = b->count > 0 && b->count < REDRIVE_BUFFER_ITEMS &&
                      b->bytes + bytes <= BUFFER_BYTES && redrive_items_match(b->items, &item);

    CLI_TRY(fits ? CLI_OK : redrive_buffer_flush(b));
    if (!b->sender->has_ranges || b->sender->dry_run || bytes > BUFFER_BYTES) {
        return redrive_write(b->sender, &item);
    }
    if (b->count == 0) {
        b->items = ARENA_ARRAY(&b->arena, struct redrive_item, REDRIVE_BUFFER_ITEMS);
        b->batch = *item.letter.batch;
    }
    item.letter = copy_of(b, item.letter);
    item.body = copy_of(b, item.body);
    if (b->arena.exhausted) {
        return cli_no_memory(b->sender->cli);
    }
    b->items[b->count++] = item;
    b->bytes += bytes;
    return CLI_OK;
}
