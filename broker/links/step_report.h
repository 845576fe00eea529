/* broker/links/step_report.h: the outcome of a step, for the status and for a dry run. */
#pragma once

#include "protocol/message.h"

#include <stdarg.h>

enum { LINK_TEXT_BYTES = 600, LINK_NOTES_MAX = 100 };

struct step_report {
    int64_t succeeded_ms, count;   /* -1: unknown */
    char failure[LINK_TEXT_BYTES]; /* empty: none */
    struct buf notes;              /* each ends with a NUL */
    int64_t note_count, notes_omitted;
};

void step_report_init(struct step_report *r);
void step_report_deinit(struct step_report *r);
void step_report_note(struct step_report *r, const char *format, ...) PRINTF_LIKE(2, 3);
void step_report_note_list(struct step_report *r, const char *format, va_list arguments)
    PRINTF_LIKE(2, 0);
/* Replaces `r` with the count and the notes of `draft`, and leaves `draft` empty. `failure` is NULL after a success. */
void step_report_finish(struct step_report *r, struct step_report *draft, const char *failure,
                        int64_t wall_ms);
/* Copies the notes. The last one says how many were omitted, if any were. */
struct string_array step_report_notes(const struct step_report *r, struct arena *arena);
