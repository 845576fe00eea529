/* protocol/queue_headers.c: reads the `weir-` headers of a record.
 *
 * An unknown name with the prefix is an error, because a misspelled delay or priority would otherwise be ignored silently.
 * The error texts go to producers.
 */
#include "protocol/queue_headers.h"

/* The end of the year 9999. With this limit, the sum of two times cannot overflow. */
#define TIME_MS_MAX INT64_C(253402300799999)

enum { NAME_BYTES_SHOWN = 60, GROUP_BYTES_MAX = 32767 };

enum kind { PRIORITY, DUE, DELAY, EXPIRES, ID, ONLY_GROUP, HISTORY, KIND_COUNT };

static const struct rule {
    struct bytes name;
    bool is_number;
    int64_t max; /* the largest value of a number, or the maximum length of a text */
} rules[KIND_COUNT] = {
    [PRIORITY] = {BYTES(QUEUE_HEADER_PRIORITY), true, QUEUE_PRIORITY_MAX},
    [DUE] = {BYTES(QUEUE_HEADER_DUE), true, TIME_MS_MAX},
    [DELAY] = {BYTES(QUEUE_HEADER_DELAY), true, TIME_MS_MAX},
    [EXPIRES] = {BYTES(QUEUE_HEADER_EXPIRES), true, TIME_MS_MAX},
    [ID] = {BYTES(QUEUE_HEADER_ID), false, QUEUE_ID_BYTES_MAX},
    [ONLY_GROUP] = {BYTES(QUEUE_HEADER_ONLY_GROUP), false, GROUP_BYTES_MAX},
    [HISTORY] = {BYTES(QUEUE_HEADER_HISTORY), false, 0},
};

struct parsing {
    int64_t timestamp_ms;
    unsigned seen; /* a bit per kind */
    struct queue_headers *out;
};

static enum err fail_unknown(struct bytes name)
{
    char shown[NAME_BYTES_SHOWN + 1] = {0};

    for (size_t i = 0; i < MIN(name.len, (size_t)NAME_BYTES_SHOWN); i++) {
        shown[i] = (char)(name.at[i] >= ' ' && name.at[i] <= '~' ? name.at[i] : '?');
    }
    return fail(ERR_MALFORMED,
                "The header %s is unknown. A queue topic reserves the prefix " QUEUE_HEADER_PREFIX
                " for priority, due, delay-ms, expires, id and only-group.",
                shown);
}

static enum err check_value(const struct rule *rule, struct bytes value, int64_t *number)
{
    if (!rule->is_number) {
        return value.len > 0 && value.len <= (size_t)rule->max
                   ? OK
                   : fail(ERR_MALFORMED, "The header %.*s must have 1 to %" PRId64 " bytes.",
                          BYTES_ARG(rule->name), rule->max);
    }
    if (value.len == 0 || value.at[0] < '0' || value.at[0] > '9' ||
        bytes_to_i64(value, number) != OK || *number > rule->max) {
        return fail(ERR_MALFORMED,
                    "The header %.*s must be a number from 0 to %" PRId64 ", in decimal text.",
                    BYTES_ARG(rule->name), rule->max);
    }
    return OK;
}

static enum err set_due(struct parsing *p, enum kind kind, int64_t number)
{
    if ((p->seen & (1U << (kind == DUE ? DELAY : DUE))) != 0) {
        return fail(ERR_MALFORMED, "The headers " QUEUE_HEADER_DUE " and " QUEUE_HEADER_DELAY
                                   " cannot be combined.");
    }
    if (kind == DELAY && (p->timestamp_ms < 0 || p->timestamp_ms > TIME_MS_MAX)) {
        return fail(ERR_MALFORMED,
                    "The header " QUEUE_HEADER_DELAY " needs a record with a valid timestamp.");
    }
    p->out->due_ms = kind == DELAY && number > 0 ? p->timestamp_ms + number : number;
    return OK;
}

static enum err parse_one(struct parsing *p, const struct record_header *h)
{
    enum kind kind = PRIORITY;
    int64_t number = 0;

    while (kind < KIND_COUNT && !bytes_equal(h->key, rules[kind].name)) {
        kind++;
    }
    if (kind >= HISTORY) {
        return kind == HISTORY ? OK : fail_unknown(h->key);
    }
    if ((p->seen & (1U << kind)) != 0) {
        return fail(ERR_MALFORMED, "The header %.*s appears twice.", BYTES_ARG(h->key));
    }
    p->seen |= 1U << kind;
    TRY(check_value(&rules[kind], h->value, &number));
    if (kind == PRIORITY) {
        p->out->priority = (int)number;
    } else if (kind == EXPIRES) {
        p->out->expires_ms =
            MAX(number, 1); /* a header value of 0 means expired, but expires_ms 0 means never */
    } else if (kind == ID) {
        p->out->id = h->value;
    } else if (kind == ONLY_GROUP) {
        p->out->only_group = h->value;
    } else {
        return set_due(p, kind, number);
    }
    return OK;
}

enum err queue_headers_parse(const struct record *record, int64_t timestamp_ms,
                             struct queue_headers *out)
{
    struct parsing p = {.timestamp_ms = timestamp_ms, .out = out};
    struct bytes rest = record->headers;
    struct record_header h;
    enum err result = OK;

    *out = (struct queue_headers){0};
    while (record_header_next(&rest, &h)) {
        if (bytes_starts_with(h.key, BYTES(QUEUE_HEADER_PREFIX))) {
            enum err e = parse_one(&p, &h);

            result = e == OK ? result : e;
        }
    }
    return result;
}
