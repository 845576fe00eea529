/* base/err.h: the one error type.
 *
 * A function that can fail returns enum err, and the compiler refuses to drop it (an intended drop is
 * written `(void)call();`). Add a code only if some caller acts differently on it; the detail goes in
 * the breadcrumb that fail() leaves. Libraries never log: the edge that logs prints code and crumbs.
 *
 * Bytes from a peer that do not parse are ERR_MALFORMED, bytes from our own disk that do not verify
 * are ERR_CORRUPT; neither ever reaches an assertion. Kafka's error codes are data, a different enum
 * (enum kafka_error, generated).
 */
#pragma once

#include "base/base.h"

#define ERR_LIST(X)                                       \
    X(OK, "ok")                                           \
    X(ERR_NOMEM, "out of memory")                         \
    X(ERR_LIMIT, "a configured limit was reached")        \
    X(ERR_MALFORMED, "malformed data was received")       \
    X(ERR_CORRUPT, "data on the disk is corrupt")         \
    X(ERR_IO, "the operating system reported an error")   \
    X(ERR_NOSPACE, "the disk is full")                    \
    X(ERR_AGAIN, "the operation would block")             \
    X(ERR_CLOSED, "the other side closed the connection") \
    X(ERR_NOT_FOUND, "not found")                         \
    X(ERR_EXISTS, "already exists")                       \
    X(ERR_UNSUPPORTED, "not supported")                   \
    X(ERR_NOT_LEADER, "this node is not the leader")      \
    X(ERR_USAGE, "invalid argument or setting")

#define X(name, text) name,
enum MUST_CHECK err { ERR_LIST(X) };
#undef X

/* "out of memory" for ERR_NOMEM. */
const char *err_text(enum err e);

/* "ERR_NOMEM" for ERR_NOMEM. */
const char *err_name(enum err e);

/* Give up with a code, leaving a breadcrumb (file, line, text) for whoever logs it. Returns the code. */
#ifdef __clang_analyzer__ /* which cannot know that err_note() gives back what it gets */
#define fail(code, ...) ((void)err_note((code), __FILE__, __LINE__, __VA_ARGS__), (code))
#else
#define fail(code, ...) err_note((code), __FILE__, __LINE__, __VA_ARGS__)
#endif

enum err err_note(enum err e, const char *file, int line, const char *format, ...)
    PRINTF_LIKE(4, 5) COLD;

/* Why a call returned `e`, for a log line: the newest breadcrumb if it has that code, else err_text(e). Use this wherever the
 * code is at hand, because a stored or bare code leaves no breadcrumb and the newest one may be about something else. Valid
 * until the thread's next fail(). */
const char *err_cause(enum err e);

/* Makes a cause that was kept with its code, for example by a job on another thread, the newest breadcrumb again. */
void err_cause_restore(enum err e, const char *cause);

/* The first error of some work with its cause, for another thread or for later. All zero: none so far. */
struct err_kept {
    enum err err;
    char why[160];
};

/* Keeps `e` and err_cause(e), unless an error is kept already. */
void err_keep(struct err_kept *kept, enum err e);

/* The newest breadcrumb of the current event, "" if there is none. Only right after a call that always uses fail(). Same
 * validity. */
const char *err_crumb(void);

/* The same without the place in the source: for people who use the program, and to be quoted by another fail(). */
const char *err_reason(void);

/* For crash reports: the breadcrumb `age` fail()s before the newest, of any event; "" when there are not so many. */
const char *err_crumb_at(unsigned age);

/* A new event begins on this thread (a timer, message, socket or job): earlier breadcrumbs explain nothing in it. */
void err_event_begin(void);

/* The same, and crash reports forget them too. */
void err_crumbs_reset(void);

/* The only macro allowed to hide a return. Use it only where nothing needs releasing. */
#define TRY(call)                   \
    do {                            \
        enum err try_err_ = (call); \
        if (try_err_ != OK) {       \
            return try_err_;        \
        }                           \
    } while (0)
