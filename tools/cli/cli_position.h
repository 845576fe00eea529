/* tools/cli/cli_position.h: moments and positions as people write them. */
#pragma once

#include "base/calendar.h"
#include "tools/cli/cli.h"

/* "2026-11-22", "2026-11-22T08:00", "...T08:00:01.5Z" (always UTC), "-1h", "-30m", or milliseconds since
 * 1970. ERR_MALFORMED. */
enum err moment_parse(struct bytes text, int64_t now_ms, int64_t *out);
enum err position_parse(struct bytes text, int64_t now_ms, struct cli_position *out);
/* The offset meant in a partition, never outside of it. `at_time`: of the first record at that time, -1: none. */
int64_t position_resolve(const struct cli_position *p, int64_t start, int64_t end, int64_t at_time);

/* "500ms", "2s", "5m", "12h", "30d", "4w"; a plain number is seconds. ERR_MALFORMED: also when negative. */
enum err duration_parse(struct bytes text, int64_t *out_ms);

enum { MOMENT_TEXT_BYTES = RFC3339_TEXT_BYTES }; /* any int64_t fits */
enum { MOMENT_TEXT_LEN = 24 };                   /* of a year with four digits */
/* "2026-11-22T08:00:01.500Z" with a NUL. */
void moment_text(int64_t ms, char out[MOMENT_TEXT_BYTES]);

enum { DURATION_TEXT_BYTES = 40 };
/* "12 ms", "3.1 s", "4m10s", "3h05m", "2d04h" with a NUL. */
void duration_text(int64_t ms, char out[DURATION_TEXT_BYTES]);
