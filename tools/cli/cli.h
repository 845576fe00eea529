/* tools/cli/cli.h: what every command of the command line stands on: options, output, endings.
 *
 *     weir NOUN VERB [ARGUMENTS] [--options]
 *
 * The list of commands is one table (tools/commands.def); help, the usage of each command and completion are
 * made of it. A command is a function that gets its parsed arguments and returns an exit code.
 *
 * OUTPUT   Results go to standard output: a table for eyes, or -o json|jsonl|csv|name for programs. Everything
 *          else (progress, warnings, errors) goes to standard error. An error says what is wrong and what to
 *          do about it.
 */
#pragma once

#include "base/arena.h"
#include "base/env.h"
#include "tools/client/client.h"

#include <stdio.h>

/* Exit codes; 6 and 7 are answers, not accidents. */
enum cli_exit {
    CLI_OK = 0,
    CLI_REFUSED = 1,   /* the server said no */
    CLI_USAGE = 2,     /* the command line is wrong */
    CLI_NO_SERVER = 3, /* no connection, or it timed out */
    CLI_NOT_FOUND = 4, /* no such topic, file ... */
    CLI_DENIED = 5,    /* not allowed */
    CLI_PARTLY = 6,    /* some of it was done */
    CLI_CHECK = 7,     /* a check that was asked for failed (verify) */
    CLI_INTERRUPTED = 130,
};

/* Returns the exit status of `call` from the calling function, unless it is CLI_OK. Like TRY(), it frees nothing. */
#define CLI_TRY(call)              \
    do {                           \
        int try_exit_ = (call);    \
        if (try_exit_ != CLI_OK) { \
            return try_exit_;      \
        }                          \
    } while (0)

enum cli_format { CLI_TABLE, CLI_JSON, CLI_JSONL, CLI_CSV, CLI_NAME, CLI_PATTERN };

/* All options. Each row of tools/commands.def lists the ones that its command accepts. */
enum cli_option {
#define OPTION_NAMES(id, ...) CLI_OPT_##id,
#include "tools/cli/options.def"
    CLI_OPT_COUNT_OF
};

enum {
    CLI_ARGUMENTS_MAX = 256,
    CLI_VALUES_MAX = 256,
    CLI_COMMAND_OPTIONS_MAX = 28,
    CLI_EXAMPLES_MAX = 4,
};

struct cli_value {
    enum cli_option option;
    struct bytes name;  /* as it was written: "-r" may mean another option to another command */
    struct bytes value; /* null: the option takes none, or may be left without */
};

/* A command that runs inside a broker, for the HTTP API (tools/api/). It must leave the process's streams, files, signals and
 * environment alone, and takes names literally. */
struct cli_embedding {
    FILE *out, *err;
    struct client_relay *relay;
    struct bytes password; /* what password_read() returns */
    struct cli_page *page; /* tools/cli/cli_page.h */
    bool skips_sizes;      /* the caller does not need the sizes of partitions */
};

struct cli {
    struct env *env;
    const char *program; /* as it was called */
    struct arena *arena; /* of the whole command */
    const struct cli_command *command;
    struct bytes arguments[CLI_ARGUMENTS_MAX];
    int argument_count;
    struct cli_value values[CLI_VALUES_MAX];
    int value_count;
    enum cli_format format;
    struct bytes pattern; /* CLI_PATTERN */
    bool for_spreadsheet; /* CLI_CSV: -o spreadsheet */
    bool warned_of_formula;
    bool terminal_out, terminal_err, terminal_in;
    struct bytes profile; /* name of the connection profile in use; null: none */
    const struct client_setting
        *settings; /* of the profile and --command-config: tools/cli/client_settings.h */
    struct client_security security;
    struct client *client;                 /* cli_connect() */
    enum kafka_error refusal;              /* the client's */
    const struct cli_embedding *embedding; /* NULL: it was started from a command line */
};

/* Where results and messages go. Commands that have a route in tools/api/api_routes.c must print only to these. */
static inline FILE *cli_out(const struct cli *c)
{
    return c->embedding == NULL ? stdout : c->embedding->out;
}

static inline FILE *cli_err(const struct cli *c)
{
    return c->embedding == NULL ? stderr : c->embedding->err;
}

/* An option as one command documents it. */
struct cli_option_use {
    enum cli_option option;
    const char *value; /* the name of its value in the help: "N"; "" for a flag */
    const char *text;
};

struct cli_command {
    const char *noun, *verb;        /* verb "": the noun alone */
    const char *arguments;          /* as the help shows them: "TOPIC..." */
    int argument_min, argument_max; /* -1: no upper limit */
    const char *text;               /* one sentence */
    const char *details;            /* more sentences for the command's own help; may be NULL */
    struct cli_option_use options[CLI_COMMAND_OPTIONS_MAX + 1]; /* ends at the first without text */
    const char
        *examples[CLI_EXAMPLES_MAX + 1]; /* complete command lines; at least one, then NULL */
    int (*run)(struct cli *c);
};

/* Parses and runs; returns the exit code. */
int cli_main(struct env *env, int argc, char **argv);

/* The last value of an option; BYTES_NULL when it was not given. */
struct bytes cli_value(const struct cli *c, enum cli_option o);
bool cli_has(const struct cli *c, enum cli_option o);
/* The n-th value of an option that may be given several times; false past the last. */
bool cli_value_at(const struct cli *c, enum cli_option o, int n, struct bytes *out);
/* A whole number option; `otherwise` when it was not given; prints and returns false when it is none. */
bool cli_number(const struct cli *c, enum cli_option o, int64_t otherwise, int64_t *out);
/* The same for a span of time, in milliseconds: "500ms", "2s", "30d"; a plain number is seconds. */
bool cli_duration(const struct cli *c, enum cli_option o, int64_t otherwise, int64_t *out);

/* -n, which must be positive; -1 when it was not given. */
bool cli_count(const struct cli *c, int64_t *out);

struct partition_list;
/* All -p options as one list, which is empty without any. Prints what is wrong and returns the exit code. */
int cli_partitions(const struct cli *c, struct partition_list *out);
/* Does an argument contain *, ? or [ ? */
bool cli_is_glob(struct bytes text);
/* A NUL-terminated copy; "" when the arena is exhausted. */
const char *cli_cstr(struct arena *arena, struct bytes text);

/* The bootstrap addresses, chosen as tools/cli/profile.h describes. */
struct bytes cli_bootstrap(const struct cli *c);
/* What a client of this command needs, except time-outs. Prints what is wrong with the settings and returns the code. */
int cli_client_options(struct cli *c, struct client_options *out);
/* Connects to one of them; on failure prints what to do and returns the code. */
int cli_connect(struct cli *c);
/* The same with another time-out for each request than --timeout says; tries again for `patience_ms`. */
int cli_connect_within(struct cli *c, int64_t timeout_ms, int64_t patience_ms);
/* Prints "weir: ..." to standard error; returns `exit`. */
int cli_fail(const struct cli *c, int exit, const char *format, ...) PRINTF_LIKE(3, 4);
/* The same for an enum err with its crumb: ERR_CLOSED is CLI_NO_SERVER and so on. */
int cli_fail_err(const struct cli *c, enum err e, const char *doing);
/* The same for an answer of the server: NOT_FOUND and DENIED codes are told apart. */
int cli_fail_kafka(const struct cli *c, struct bytes what, enum kafka_error error,
                   struct bytes message);

/* CLI_OK if `e` is OK, otherwise cli_fail_err(). */
static inline int cli_check(const struct cli *c, enum err e, const char *doing)
{
    int exit = e == OK ? CLI_OK : cli_fail_err(c, e, doing);

    ASSERT((exit == CLI_OK) == (e == OK));
    return exit;
}

/* CLI_OK if `error` is KAFKA_NONE, otherwise cli_fail_kafka(). */
static inline int cli_check_kafka(const struct cli *c, struct bytes what, enum kafka_error error,
                                  struct bytes message)
{
    return error == KAFKA_NONE ? CLI_OK : cli_fail_kafka(c, what, error, message);
}

/* Prints a warning or progress as "weir: ..." to standard error. */
#define cli_note(c, ...) ((void)cli_fail((c), CLI_OK, __VA_ARGS__))

/* Prints "out of memory" and returns the exit status. */
static inline int cli_no_memory(const struct cli *c)
{
    cli_note(c, "out of memory");
    return CLI_REFUSED;
}

/* Sends a request to any broker, and decodes the response into the command's arena. If no response arrives, prints "`doing`: why"
 * and returns the exit status. The caller checks the error codes inside the response. */
int cli_call(const struct cli *c, int16_t api, const void *request, void *response,
             const char *doing);
/* cli_call() for a request that needs a certain broker, version or wait. */
int cli_send(const struct cli *c, struct client_call *call, const char *doing);

/* ---- output ---- */

/* CLI_TIME: a number of milliseconds since 1970; the table shows it as ISO 8601. CLI_DURATION: a number of
 * milliseconds, which the table shows as "3.1 s". CLI_SIZE: a number of bytes, which it shows as "3.1 MiB". CLI_NUMBERS:
 * "1,2,3", in JSON an array. CLI_BOOLEAN: "true" or "false". CLI_DOCUMENT: JSON text on one line, which JSON
 * output contains as it is. */
enum cli_column_kind {
    CLI_TEXT,
    CLI_NUMBER,
    CLI_TIME,
    CLI_DURATION,
    CLI_SIZE,
    CLI_NUMBERS,
    CLI_BOOLEAN,
    CLI_DOCUMENT
};

struct cli_column {
    const char *title; /* upper case, for the table */
    const char *key;   /* snake_case, for JSON and CSV */
    enum cli_column_kind kind;
};

/* A table is NULL if there was no memory for it. All functions accept that, and cli_table_end() then fails. */
struct cli_table;

/* Rows collect and are printed in the format asked for, at the latest by cli_table_end(). The first column is
 * what -o name prints. */
struct cli_table *cli_table_begin(struct cli *c, const struct cli_column *columns,
                                  int column_count);
void cli_cell(struct cli_table *t, struct bytes text);
void cli_cell_number(struct cli_table *t, int64_t number);
void cli_cell_none(struct cli_table *t); /* "-", null */

/* A cell for a number that is negative when it is unknown. */
static inline void cli_cell_known(struct cli_table *t, int64_t n)
{
    if (n >= 0) {
        cli_cell_number(t, n);
    } else {
        cli_cell_none(t);
    }
}

int cli_table_end(struct cli_table *t); /* CLI_OK, or CLI_REFUSED when standard output is gone */
/* Without its rows. CLI_OK. */
int cli_table_drop(struct cli_table *t);
/* The end of a command of which `failed` things failed, the last with `exit`: prints the rows of the others. */
int cli_table_end_partly(struct cli_table *t, int done, int failed, int exit);

/* Asks on a terminal; elsewhere --yes must have said it: CLI_OK to go on. `what` is a question without its mark. */
int cli_confirm(const struct cli *c, const char *what);

/* As a terminal may get it: control characters, direction overrides, and bytes that are not UTF-8, as "\x1b". */
struct bytes cli_plain(struct arena *arena, struct bytes text);
/* A number of bytes or milliseconds as a table shows it, or "unknown" if it is negative. */
const char *cli_size(struct arena *arena, int64_t bytes);
const char *cli_time_span(struct arena *arena, int64_t ms);
/* As a shell takes it for one word. */
struct bytes cli_quoted(struct arena *arena, struct bytes text);

/* Bytes of the first character if a terminal may get it as it is, else 0. `text` must not be empty. */
size_t cli_plain_len(struct bytes text);

/* CSV on standard output. Call cli_print_csv_begin() before the header line. */
void cli_print_csv_begin(const struct cli *c);
/* One cell of text: exact for -o csv, and harmless to open for -o spreadsheet. */
void cli_print_csv_cell(struct cli *c, struct bytes text);

/* ---- positions ---- */

enum cli_position_kind {
    CLI_POSITION_START,
    CLI_POSITION_END,
    CLI_POSITION_OFFSET,     /* 123 */
    CLI_POSITION_FROM_END,   /* -100 */
    CLI_POSITION_FROM_START, /* +5 */
    CLI_POSITION_TIME,       /* @2026-11-22T08:00Z, @-1h, @1700000000000 */
};

struct cli_position {
    enum cli_position_kind kind;
    int64_t value; /* offset, distance, or milliseconds since 1970 */
};

/* False: prints what a position looks like. */
bool cli_position(const struct cli *c, struct bytes text, struct cli_position *out);
