/* base/mem.h: the only caller of malloc. All of it can be made to fail on purpose.
 *
 * May be called from any core. Hot paths use arenas and pools; this is for those, for start-up and for
 * the control path. NULL means out of memory and is an ordinary answer: callers turn it into ERR_NOMEM.
 */
#pragma once

#include "base/base.h"

/* bytes > 0. The memory is not cleared. */
void *mem_alloc(size_t bytes);
/* Cleared; NULL also when count * bytes overflows. */
void *mem_zalloc(size_t count, size_t bytes);
void *mem_realloc(void *old, size_t bytes);
void mem_free(void *at);

/* Whole pages, aligned to 4096, as O_DIRECT needs; free with mem_free(). `bytes` is rounded up. */
void *mem_pages(size_t bytes);

enum { MEM_HUGE_PAGE_BYTES = 2 << 20 };

/* Cleared, for a large table that is looked up at random or a buffer that the disk uses again and again. From
 * MEM_HUGE_PAGE_BYTES on it is aligned, and in huge pages where the system has them: a look does not search the page tables
 * as well, and the disk gets one piece. Free with mem_free(). */
void *mem_table(size_t bytes);
/* One huge page where the system has them, else as many small ones. Not cleared, so the first user pays for the page fault. Free
 * with mem_free(). */
void *mem_huge_page(void);

/* memcpy() into a buffer that a disk will read, and no thread: a large copy bypasses the processor's caches. */
void mem_copy_away(void *to, const void *from, size_t bytes);

/* Cleared memory that is counted: *sum has what it takes until mem_counted_free(), which need not know of whom it is.
 * All blocks of one sum belong to one core. */
void *mem_counted_alloc(size_t *sum, size_t bytes);
/* NULL is allowed. */
void mem_counted_free(void *at);

/* Gives the system all pages that hold nothing but freed memory. Milliseconds when there are many, and others wait
 * for the allocator meanwhile. */
void mem_trim(void);

/* Test builds: the calling thread's allocation number `countdown` (1 = the next) and only that one
 * fails; 0 switches it off. Returns what was left of the last countdown: 0 when it was reached. */
uint64_t mem_fail_nth(uint64_t countdown);
