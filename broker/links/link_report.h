/* broker/links/link_report.h: the outcome of a step's last run, for the status and for a dry run. */
#pragma once

#include "protocol/message.h"

#include <stdarg.h>

enum { LINK_TEXT_BYTES = 600, LINK_NOTES_MAX = 100 };

struct link_report {
    int64_t succeeded_ms, count;   /* -1: unknown */
    char failure[LINK_TEXT_BYTES]; /* empty: none */
    struct buf notes;              /* each ends with a NUL */
    int64_t note_count, notes_omitted;
};

void link_report_init(struct link_report *r);
void link_report_deinit(struct link_report *r);
void link_report_note(struct link_report *r, const char *format, ...) PRINTF_LIKE(2, 3);
void link_report_note_list(struct link_report *r, const char *format, va_list arguments)
    PRINTF_LIKE(2, 0);
/* Ends a run: moves the count and the notes of `run` into `r`, and leaves `run` empty. `failure` is NULL after a success. */
void link_report_finish(struct link_report *r, struct link_report *run, const char *failure,
                        int64_t wall_ms);
/* Copies the notes. The last one says how many were omitted, if any were. */
struct string_array link_report_notes(const struct link_report *r, struct arena *arena);
