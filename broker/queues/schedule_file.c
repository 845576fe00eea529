/* broker/queues/schedule_file.c: stores pages in numbered slots, first in an array and then in a file. Free slots are kept in a list.
 *
 * Pages are written as they are in memory, because only this process reads them. The checksum covers the slot's number too.
 */
#include "broker/queues/schedule_file.h"

#include "base/crc32c.h"
#include "base/mem.h"

#include <stdio.h>

enum { PAGE_BYTES = 4096, FREE_SLOTS_BYTES_MAX = 1 << 30 };

static_assert(sizeof(struct schedule_page) == PAGE_BYTES, "a page");

void schedule_file_init(struct schedule_file *f, struct env *env, const char *dir,
                        uint32_t memory_slots)
{
    *f = (struct schedule_file){.env = env, .file = -1, .memory_slots = memory_slots};
    (void)snprintf(f->path, sizeof(f->path), "%.900s/schedule-%016" PRIx64 ".tmp", dir,
                   env_random(env));
    buf_init(&f->free_slots, FREE_SLOTS_BYTES_MAX);
}

void schedule_file_close(struct schedule_file *f)
{
    if (f->file >= 0) {
        (void)env_close(f->env, f->file); /* the file's content is no longer needed */
    }
    f->file = -1;
}

void schedule_file_deinit(struct schedule_file *f)
{
    schedule_file_close(f);
    for (size_t i = 0; i < MIN(f->slot_count, f->memory_slots); i++) {
        mem_free(f->memory[i]);
    }
    mem_free(f->memory);
    buf_deinit(&f->free_slots);
}

size_t schedule_file_memory(const struct schedule_file *f)
{
    return (size_t)MIN(f->slot_count, f->memory_slots) * PAGE_BYTES;
}

static size_t used_bytes(const struct schedule_page *page)
{
    return offsetof(struct schedule_page, entries) + page->count * sizeof(page->entries[0]);
}

static uint64_t checksum_of(const struct schedule_page *page, uint32_t slot)
{
    return crc32c(slot, (struct bytes){(const uint8_t *)&page->count,
                                       used_bytes(page) - sizeof(page->checksum)});
}

static uint64_t position_of(const struct schedule_file *f, uint32_t slot)
{
    return (uint64_t)(slot - f->memory_slots) * PAGE_BYTES;
}

/* Allocates a slot. The free list always has room for every slot, so that freeing a slot cannot fail. */
static enum err take_slot(struct schedule_file *f, uint32_t *slot)
{
    if (f->free_slots.len > 0) {
        f->free_slots.len -= sizeof(*slot);
        memcpy(slot, f->free_slots.at + f->free_slots.len, sizeof(*slot));
        return OK;
    }
    TRY(buf_reserve(&f->free_slots, ((size_t)f->slot_count + 1) * sizeof(*slot)));
    f->memory = f->memory != NULL ? f->memory : mem_zalloc(f->memory_slots, sizeof(void *));
    if (f->memory == NULL || (f->slot_count < f->memory_slots &&
                              (f->memory[f->slot_count] = mem_alloc(PAGE_BYTES)) == NULL)) {
        return fail(ERR_NOMEM, "out of memory for the schedule of a share group");
    }
    *slot = f->slot_count++;
    return OK;
}

void schedule_file_free(struct schedule_file *f, uint32_t slot)
{
    ASSERT(slot < f->slot_count && f->free_slots.len / sizeof(slot) < f->slot_count);
    memcpy(f->free_slots.at + f->free_slots.len, &slot, sizeof(slot));
    f->free_slots.len += sizeof(slot);
}

enum err schedule_file_add(struct schedule_file *f, struct schedule_page *page, uint32_t *slot)
{
    ASSERT(page->count > 0 && page->count <= SCHEDULE_PAGE_ENTRIES);
    TRY(take_slot(f, slot));
    if (*slot < f->memory_slots) {
        memcpy(f->memory[*slot], page, used_bytes(page));
        return OK;
    }
    if (f->file < 0) {
        int file;

        TRY(env_open(f->env, f->path, ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCLUSIVE,
                     &file));
        f->file = file;
        TRY(env_unlink(f->env, f->path));
    }
    memset((uint8_t *)page + used_bytes(page), 0, PAGE_BYTES - used_bytes(page));
    page->checksum = checksum_of(page, *slot);
    return env_write(f->env, f->file, &(struct env_slice){page, PAGE_BYTES}, 1,
                     position_of(f, *slot));
}

enum err schedule_file_read(struct schedule_file *f, uint32_t slot, struct schedule_page *out)
{
    size_t got = 0;

    ASSERT(slot < f->slot_count);
    if (slot < f->memory_slots) {
        memcpy(out, f->memory[slot], used_bytes(f->memory[slot]));
        return OK;
    }
    TRY(env_read(f->env, f->file, out, PAGE_BYTES, position_of(f, slot), &got));
    if (got < PAGE_BYTES || out->count == 0 || out->count > SCHEDULE_PAGE_ENTRIES ||
        out->checksum != checksum_of(out, slot)) {
        return fail(ERR_CORRUPT, "a page of the temporary file %s is corrupt", f->path);
    }
    return OK;
}
