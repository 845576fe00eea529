/* tests/clients/failing_memory.c: linked into a broker, makes each allocation fail the first time that its call stack is seen.
 *
 * So a client that repeats a request reaches every allocation on its path in turn, and succeeds in the end. Allocations from arenas
 * fail too, although most of them would not call the allocator. Each failure is printed with its stack, for addr2line.
 *
 * $WEIR_FAILURES names a file that holds a struct plan. The processes of a cluster share it.
 */
#include "base/arena.h"
#include "base/mem.h"

#include <execinfo.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

enum { FRAMES_MAX = 16, OWN_FRAMES = 2, STACKS = 1 << 20, LINE_BYTES = 256 };

struct plan {
    _Atomic uint32_t depth; /* number of frames that identify a call stack; 0 disables failures */
    _Atomic uint32_t failures;
    _Atomic bool is_seen[STACKS];
};

static struct plan *plan;
extern const char program_start[] __asm__("__ehdr_start");
extern const char program_end[] __asm__("_end");

__attribute__((constructor)) static void map_plan(void)
{
    const char *path = getenv("WEIR_FAILURES");
    int file = path == NULL ? -1 : open(path, O_RDWR | O_CLOEXEC);

    if (file >= 0) {
        int result = ftruncate(file, sizeof(*plan));

        plan = mmap(NULL, sizeof(*plan), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
        ASSERT(result == 0 && plan != MAP_FAILED);
        (void)close(file);
    }
}

__attribute__((noinline)) static bool must_fail(void)
{
    uint32_t depth = plan == NULL ? 0 : plan->depth, offsets[FRAMES_MAX], count = 0;
    void *frames[FRAMES_MAX];
    char line[LINE_BYTES] = "";
    /* Capture one extra frame, because a sanitizer adds one. */
    int found =
        depth == 0 ? 0 : backtrace(frames, (int)MIN(OWN_FRAMES + depth + 1, (uint32_t)FRAMES_MAX));

    for (int i = 0; i < found && count < OWN_FRAMES + depth; i++) {
        uintptr_t offset = (uintptr_t)frames[i] - (uintptr_t)program_start;

        if (offset < (uintptr_t)program_end - (uintptr_t)program_start) {
            offsets[count++] = (uint32_t)offset - 1;
        }
    }
    if (count == 0 ||
        atomic_exchange(&plan->is_seen[bytes_hash((struct bytes){(const uint8_t *)offsets,
                                                                 count * sizeof(offsets[0])},
                                                  0) %
                                       STACKS],
                        true)) {
        return false;
    }
    for (uint32_t i = OWN_FRAMES; i < count; i++) {
        (void)snprintf(line + strlen(line), sizeof(line) - strlen(line), " %x", offsets[i]);
    }
    (void)fprintf(stderr, "allocation fails at%s\n", line);
    plan->failures++;
    return true;
}

#define WRAP(type, name, parameters, result)              \
    type real_##name parameters __asm__("__real_" #name); \
    type wrap_##name parameters __asm__("__wrap_" #name); \
    type wrap_##name parameters                           \
    {                                                     \
        return result;                                    \
    }

/* An exhausted arena refuses every allocation. */
#define FAILING(a) ((a)->exhausted = (a)->exhausted || must_fail(), (a))

WRAP(void *, mem_alloc, (size_t n), must_fail() ? NULL : real_mem_alloc(n))
WRAP(void *, mem_zalloc, (size_t count, size_t n), must_fail() ? NULL : real_mem_zalloc(count, n))
WRAP(void *, mem_realloc, (void *old, size_t n), must_fail() ? NULL : real_mem_realloc(old, n))
WRAP(void *, mem_pages, (size_t n), must_fail() ? NULL : real_mem_pages(n))
WRAP(void *, mem_table, (size_t n), must_fail() ? NULL : real_mem_table(n))
WRAP(void *, mem_counted_alloc, (size_t * sum, size_t n),
     must_fail() ? NULL : real_mem_counted_alloc(sum, n))
WRAP(void *, arena_alloc, (struct arena * a, size_t n), real_arena_alloc(FAILING(a), n))
WRAP(void *, arena_array, (struct arena * a, size_t count, size_t n),
     real_arena_array(FAILING(a), count, n))
WRAP(struct bytes, arena_copy, (struct arena * a, struct bytes b),
     b.at == NULL ? BYTES_NULL : real_arena_copy(FAILING(a), b))

struct bytes wrap_arena_format(struct arena *a, const char *format,
                               ...) __asm__("__wrap_arena_format") PRINTF_LIKE(2, 3);

struct bytes wrap_arena_format(struct arena *a, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    size_t len = (size_t)vsnprintf(NULL, 0, format, arguments);
    va_end(arguments);
    char *at = real_arena_alloc(FAILING(a), len + 1);

    if (at == NULL) {
        return BYTES_NULL;
    }
    va_start(arguments, format);
    (void)vsnprintf(at, len + 1, format, arguments);
    va_end(arguments);
    return (struct bytes){(const uint8_t *)at, len};
}
