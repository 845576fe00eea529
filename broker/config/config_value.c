/* broker/config/config_value.c: parsing and checking one setting.
 *
 * WHY      A topic made through the protocol must be refused for the same values as by Kafka, so the
 *          `valid` texts of the table, which are Kafka's own notation, are what is checked: "[1,...]",
 *          "[0,...,1]", "[a, b, c]", "[1,...,9] or -1". Any other text is a remark and checks nothing.
 *          People who write files get units on top; the protocol does not.
 * FAILURE  ERR_USAGE with the reason in words.
 */
#include "broker/config/config_value.h"

#include <stdlib.h>

static bool in_range(enum config_type type, int64_t n)
{
    if (type == CONFIG_INT) {
        return n >= INT32_MIN && n <= INT32_MAX;
    }
    return type != CONFIG_SHORT || (n >= INT16_MIN && n <= INT16_MAX);
}

bool config_number(enum config_type type, struct bytes text, int64_t *out)
{
    text = bytes_trim(text);
    if (type == CONFIG_BOOLEAN) {
        bool yes = bytes_equal_ignoring_case(text, BYTES("true"));
        if (!yes && !bytes_equal_ignoring_case(text, BYTES("false"))) {
            return false;
        }
        *out = yes;
        return true;
    }
    if (type != CONFIG_INT && type != CONFIG_SHORT && type != CONFIG_LONG) {
        return true;
    }
    int64_t n;
    if (bytes_to_i64(text, &n) != OK || !in_range(type, n)) {
        return false;
    }
    *out = n;
    return true;
}

struct unit {
    const char *name; /* NULL ends a table */
    int64_t factor;
};

static const struct unit time_units[] = {{"ms", 1},      {"s", 1000},     {"m", 60000},
                                         {"h", 3600000}, {"d", 86400000}, {"w", 604800000},
                                         {NULL, 0}};

static const struct unit size_units[] = {{"B", 1},         {"k", 1 << 10},     {"KiB", 1 << 10},
                                         {"kB", 1000},     {"m", 1 << 20},     {"M", 1 << 20},
                                         {"MiB", 1 << 20}, {"MB", 1000000},    {"G", 1 << 30},
                                         {"GiB", 1 << 30}, {"GB", 1000000000}, {NULL, 0}};

/* The last word of a setting's name says in which unit it counts time. */
static const struct unit time_suffixes[] = {{".ms", 1},          {".millis", 1},
                                            {".seconds", 1000},  {".minutes", 60000},
                                            {".hours", 3600000}, {NULL, 0}};

/* 0: the table has no such unit. */
static int64_t factor_of(const struct unit *table, struct bytes name)
{
    while (table->name != NULL && !bytes_equal(name, bytes_of(table->name))) {
        table++;
    }
    return table->factor;
}

struct bytes config_without_units(const struct config_info *info, struct bytes text,
                                  struct arena *arena)
{
    size_t digits = 0;
    int64_t n;

    text = bytes_trim(text);
    if (info->type != CONFIG_INT && info->type != CONFIG_SHORT && info->type != CONFIG_LONG &&
        (info->type != CONFIG_DOUBLE || strstr(info->name, ".bytes") == NULL)) {
        return text;
    }
    while (digits < text.len && text.at[digits] >= '0' && text.at[digits] <= '9') {
        digits++;
    }
    if (digits == 0 || digits == text.len || bytes_to_i64(bytes_slice(text, 0, digits), &n) != OK) {
        return text;
    }
    const char *suffix = strrchr(info->name, '.');
    int64_t step_ms = suffix == NULL ? 0 : factor_of(time_suffixes, bytes_of(suffix));
    int64_t factor = factor_of(step_ms != 0 ? time_units : size_units,
                               bytes_trim(bytes_slice(text, digits, text.len)));
    int64_t step = MAX(step_ms, 1);

    if (factor == 0 || __builtin_mul_overflow(n, factor, &n) || n % step != 0) {
        return text;
    }
    return arena_format(arena, "%" PRId64, n / step);
}

void config_list_each(struct bytes list, void (*fn)(void *context, struct bytes element),
                      void *context)
{
    struct bytes element;

    while (bytes_take_item(&list, ',', &element)) {
        fn(context, element);
    }
}

bool config_take_port(struct bytes *host, uint16_t *port)
{
    size_t at = host->len;
    int64_t n = 0;

    while (at > 0 && host->at[at - 1] != ':') {
        at--;
    }
    if (at == 0 || bytes_to_i64(bytes_slice(*host, at, host->len), &n) != OK || n < 0 ||
        n > UINT16_MAX) {
        return false;
    }
    *port = (uint16_t)n;
    *host = bytes_slice(*host, 0, at - 1);
    if (host->len >= 2 && host->at[0] == '[' && host->at[host->len - 1] == ']') {
        *host = bytes_slice(*host, 1, host->len - 2);
    }
    return true;
}

struct list_search {
    struct bytes element;
    bool ignore_case, found;
};

static void search_one(void *context, struct bytes element)
{
    struct list_search *s = context;

    s->found = s->found || (s->ignore_case ? bytes_equal_ignoring_case(element, s->element)
                                           : bytes_equal(element, s->element));
}

bool config_list_has(struct bytes list, struct bytes element)
{
    struct list_search s = {.element = element};

    config_list_each(list, search_one, &s);
    return s.found;
}

/* "[low,...,high]" or "[low,...]" within `valid`; the bounds that are not written stay as they are. */
static bool parse_bounds(struct bytes valid, double *low, double *high)
{
    char text[64];
    char *end;

    if (bytes_to_cstr(valid, text, sizeof(text)) != OK || text[0] != '[') {
        return false;
    }
    char *dots = strstr(text, ",...");
    if (dots == NULL) {
        return false;
    }
    *low = strtod(text + 1, &end);
    if (end != dots) {
        return false;
    }
    if (dots[4] == ',') {
        *high = strtod(dots + 5, &end);
    }
    return true;
}

static enum err check_bounds(struct bytes valid, struct bytes value, struct arena *arena,
                             struct bytes *why)
{
    double low = 0, high = 1e308, number;
    char text[64];

    if (!parse_bounds(valid, &low, &high)) {
        return OK;
    }
    TRY(bytes_to_cstr(bytes_trim(value), text, sizeof(text)));
    number = strtod(text, NULL);
    if (bytes_ends_with(valid, BYTES("] or -1")) && number >= -1 && number <= -1) {
        return OK;
    }
    if (number < low) {
        *why = arena_format(arena, "Value must be at least %.0f", low);
        return ERR_USAGE;
    }
    if (number > high) {
        *why = arena_format(arena, "Value must be no more than %.0f", high);
        return ERR_USAGE;
    }
    return OK;
}

struct choice {
    struct bytes choices;
    bool ignore_case, all_found;
};

static void check_choice(void *context, struct bytes element)
{
    struct choice *c = context;
    struct list_search s = {.element = element, .ignore_case = c->ignore_case};

    config_list_each(c->choices, search_one, &s);
    c->all_found = c->all_found && s.found;
}

static enum err check_choices(const struct config_info *info, struct bytes value,
                              struct arena *arena, struct bytes *why)
{
    struct bytes valid = bytes_of(info->valid), any_case = BYTES("(case insensitive) ");
    struct choice c = {.all_found = true};

    if (bytes_starts_with(valid, any_case)) {
        c.ignore_case = true;
        valid = bytes_slice(valid, any_case.len, valid.len);
    }
    if (valid.len < 2 || valid.at[0] != '[' || valid.at[valid.len - 1] != ']' ||
        strstr(info->valid, "...") != NULL) {
        return OK;
    }
    c.choices = bytes_slice(valid, 1, valid.len - 2);
    if (info->type == CONFIG_LIST) {
        config_list_each(value, check_choice, &c);
    } else {
        check_choice(&c, bytes_trim(value));
    }
    if (!c.all_found) {
        *why = arena_format(arena, "String must be one of: %.*s", BYTES_ARG(c.choices));
        return ERR_USAGE;
    }
    return OK;
}

static const char *const type_names[] = {
    [CONFIG_BOOLEAN] = "a boolean, true or false",
    [CONFIG_STRING] = "a string",
    [CONFIG_INT] = "a number of type INT",
    [CONFIG_SHORT] = "a number of type SHORT",
    [CONFIG_LONG] = "a number of type LONG",
    [CONFIG_DOUBLE] = "a number of type DOUBLE",
    [CONFIG_LIST] = "a list",
    [CONFIG_CLASS] = "a class",
    [CONFIG_PASSWORD] = "a password",
};

static bool is_double(struct bytes value)
{
    char text[64], *end;

    if (bytes_to_cstr(bytes_trim(value), text, sizeof(text)) != OK || text[0] == 0) {
        return false;
    }
    (void)strtod(text, &end);
    return *end == 0;
}

static void check_replica(void *context, struct bytes element)
{
    bool *right = context;
    ptrdiff_t colon = bytes_find(element, ':');
    int64_t partition, broker;

    *right = *right && colon > 0 &&
             bytes_to_i64(bytes_slice(element, 0, (size_t)colon), &partition) == OK &&
             bytes_to_i64(bytes_slice(element, (size_t)colon + 1, element.len), &broker) == OK &&
             partition >= 0 && broker >= 0;
}

/* "*", or partition:broker,partition:broker ... */
static enum err check_replicas(const struct config_info *info, struct bytes value,
                               struct bytes *why)
{
    bool right = true;

    if (bytes_starts_with(bytes_of(info->valid), BYTES("[partitionId]:")) &&
        !bytes_equal(bytes_trim(value), BYTES("*"))) {
        config_list_each(value, check_replica, &right);
    }
    *why = right ? *why : BYTES("Value must be * or a list of partition:broker pairs");
    return right ? OK : ERR_USAGE;
}

enum err config_check_value(const struct config_info *info, struct bytes value, struct arena *arena,
                            struct bytes *why)
{
    int64_t number = 0;

    *why = BYTES("");
    bool right =
        info->type == CONFIG_DOUBLE ? is_double(value) : config_number(info->type, value, &number);
    if (!right) {
        *why = arena_format(arena, "Not %s", type_names[info->type]);
        return ERR_USAGE;
    }
    if (info->type == CONFIG_STRING || info->type == CONFIG_LIST) {
        TRY(check_replicas(info, value, why));
        return check_choices(info, value, arena, why);
    }
    return info->type == CONFIG_BOOLEAN ? OK
                                        : check_bounds(bytes_of(info->valid), value, arena, why);
}
