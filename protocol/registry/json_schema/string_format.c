/* protocol/registry/json_schema/string_format.c: checks dates, addresses and other formatted strings.
 *
 * Each check follows the syntax of the RFC that the specification names. Punycode in host names is not decoded.
 */
#include "protocol/registry/json_schema/string_format.h"

#include "protocol/registry/json_schema/uri.h"

#include <arpa/inet.h>
#include <ctype.h>

enum { HOST_BYTES_MAX = 253, LABEL_BYTES_MAX = 63, MINUTES_PER_DAY = 24 * 60 };

static struct bytes after(struct bytes text, size_t from)
{
    return bytes_slice(text, from, text.len);
}

static bool is_among(uint8_t c, const char *set)
{
    return c != 0 && strchr(set, c) != NULL;
}

/* In the layout, 9 stands for a digit and x for a hexadecimal digit. */
static bool has_layout(struct bytes text, const char *layout)
{
    bool ok = text.len == strlen(layout);

    for (size_t i = 0; ok && i < text.len; i++) {
        ok = (layout[i] == '9' && isdigit(text.at[i])) ||
             (layout[i] == 'x' && isxdigit(text.at[i])) ||
             (layout[i] != 'x' && text.at[i] == (uint8_t)layout[i]);
    }
    return ok;
}

static int two_digits(struct bytes text, size_t at)
{
    return (text.at[at] - '0') * 10 + (text.at[at + 1] - '0');
}

static size_t count_digits(struct bytes text)
{
    size_t count = 0;

    while (count < text.len && isdigit(text.at[count])) {
        count++;
    }
    return count;
}

static bool is_date(struct bytes text)
{
    static const int days[] = {0, 31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};

    if (!has_layout(text, "9999-99-99")) {
        return false;
    }
    int year = two_digits(text, 0) * 100 + two_digits(text, 2);
    int month = two_digits(text, 5), day = two_digits(text, 8);
    bool is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);

    return month >= 1 && month <= 12 && day >= 1 && day <= days[month] + (month == 2 && is_leap);
}

/* The minutes of hh:mm at the beginning of the text; -1 if they are invalid. */
static int minutes_of(struct bytes text)
{
    return has_layout(bytes_slice(text, 0, 5), "99:99") && two_digits(text, 0) < 24 &&
                   two_digits(text, 3) < 60
               ? two_digits(text, 0) * 60 + two_digits(text, 3)
               : -1;
}

static bool is_time(struct bytes text)
{
    struct bytes zone = after(text, 8);
    int minutes = minutes_of(text);

    if (minutes < 0 || !has_layout(bytes_slice(text, 5, 3), ":99")) {
        return false;
    }
    if (has_layout(bytes_slice(zone, 0, 2), ".9")) {
        zone = after(zone, 1 + count_digits(after(zone, 1)));
    }
    if (zone.len == 6 && is_among(zone.at[0], "+-") && minutes_of(after(zone, 1)) >= 0) {
        minutes += (zone.at[0] == '+' ? -1 : 1) * minutes_of(after(zone, 1)) + MINUTES_PER_DAY;
    } else if (!bytes_equal_ignoring_case(zone, BYTES("z"))) {
        return false;
    }
    /* A leap second ends a day in UTC. */
    return two_digits(text, 6) < 60 + (minutes % MINUTES_PER_DAY == MINUTES_PER_DAY - 1);
}

static bool is_date_time(struct bytes text)
{
    return text.len > 10 && is_date(bytes_slice(text, 0, 10)) && is_among(text.at[10], "Tt") &&
           is_time(after(text, 11));
}

static bool is_address(struct bytes text, int family)
{
    char copy[INET6_ADDRSTRLEN] = "";
    struct in6_addr address;

    if (text.len >= sizeof(copy) || bytes_find(text, 0) >= 0) {
        return false;
    }
    memcpy(copy, text.at, text.len);
    return inet_pton(family, copy, &address) == 1;
}

static bool is_ipv4(struct bytes text)
{
    return is_address(text, AF_INET);
}

static bool is_ipv6(struct bytes text)
{
    return is_address(text, AF_INET6);
}

static bool is_hostname(struct bytes text)
{
    size_t label = 0;

    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.at[i];
        bool is_valid =
            c == '.' ? label > 0 && text.at[i - 1] != '-' : isalnum(c) || (c == '-' && label > 0);

        label = c == '.' ? 0 : label + 1;
        if (!is_valid || label > LABEL_BYTES_MAX) {
            return false;
        }
    }
    return label > 0 && text.len <= HOST_BYTES_MAX && text.at[text.len - 1] != '-';
}

static bool is_mailbox_name(struct bytes name)
{
    bool is_quoted = name.len >= 2 && name.at[0] == '"' && name.at[name.len - 1] == '"';
    bool ok = name.len > 0;

    for (size_t i = 0; ok && i < name.len; i++) {
        uint8_t c = name.at[i];

        if (is_quoted) {
            ok = isprint(c);
        } else if (c == '.') {
            ok = i > 0 && i + 1 < name.len && name.at[i - 1] != '.';
        } else {
            ok = isalnum(c) || is_among(c, "!#$%&'*+-/=?^_`{|}~");
        }
    }
    return ok;
}

static bool is_email(struct bytes text)
{
    const struct bytes ipv6_prefix = BYTES("IPv6:");
    size_t at = text.len;

    while (at > 0 && text.at[at - 1] != '@') {
        at--;
    }
    struct bytes host = after(text, at);
    if (at == 0 || !is_mailbox_name(bytes_slice(text, 0, at - 1))) {
        return false;
    }
    if (host.len < 2 || host.at[0] != '[' || host.at[host.len - 1] != ']') {
        return is_hostname(host);
    }
    host = bytes_slice(host, 1, host.len - 2);
    return bytes_starts_with(host, ipv6_prefix) ? is_ipv6(after(host, ipv6_prefix.len))
                                                : is_ipv4(host);
}

/* True if the text has only unreserved characters, sub-delimiters, percent escapes and the characters of `more`. */
static bool has_uri_characters(struct bytes text, const char *more)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.at[i];

        if (!isalnum(c) && !is_among(c, "-._~!$&'()*+,;=") && !is_among(c, more) &&
            !has_layout(bytes_slice(text, i, 3), "%xx")) {
            return false;
        }
    }
    return true;
}

/* The part before the first of `stops`. */
static struct bytes until(struct bytes text, const char *stops)
{
    size_t len = 0;

    while (len < text.len && !is_among(text.at[len], stops)) {
        len++;
    }
    return bytes_slice(text, 0, len);
}

static bool is_authority(struct bytes text)
{
    struct bytes user = bytes_slice(text, 0, (size_t)(bytes_find(text, '@') + 1));
    struct bytes rest = after(text, user.len);
    bool is_literal = bytes_starts_with(rest, BYTES("[")) && bytes_find(rest, ']') > 0;
    struct bytes host = until(rest, is_literal ? "]" : ":");
    struct bytes port = after(rest, host.len + is_literal);

    return has_uri_characters(user, ":@") &&
           (is_literal ? is_ipv6(after(host, 1)) : has_uri_characters(host, "")) &&
           (port.len == 0 || (port.at[0] == ':' && count_digits(after(port, 1)) == port.len - 1));
}

static bool is_uri_reference(struct bytes text)
{
    size_t scheme = uri_scheme_bytes(text);
    struct bytes rest = after(uri_without_fragment(text), scheme);

    if (bytes_starts_with(rest, BYTES("//"))) {
        struct bytes authority = until(after(rest, 2), "/?");

        if (!is_authority(authority)) {
            return false;
        }
        rest = after(rest, 2 + authority.len);
    }
    return (scheme > 0 || bytes_find(until(rest, "/?"), ':') < 0) &&
           has_uri_characters(rest, ":@/?") && has_uri_characters(uri_fragment(text), ":@/?");
}

static bool is_uri(struct bytes text)
{
    return uri_scheme_bytes(text) > 0 && is_uri_reference(text);
}

static bool is_uuid(struct bytes text)
{
    return has_layout(text, "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx");
}

static bool is_json_pointer(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] == '~' && (i + 1 == text.len || !is_among(text.at[i + 1], "01"))) {
            return false;
        }
    }
    return text.len == 0 || text.at[0] == '/';
}

static bool is_relative_json_pointer(struct bytes text)
{
    size_t digits = count_digits(text);

    return digits > 0 && (digits == 1 || text.at[0] != '0') &&
           (bytes_equal(after(text, digits), BYTES("#")) || is_json_pointer(after(text, digits)));
}

const struct string_format *string_format_named(struct bytes name)
{
    static const struct string_format formats[] = {
        {"date", is_date},
        {"time", is_time},
        {"date-time", is_date_time},
        {"email", is_email},
        {"hostname", is_hostname},
        {"ipv4", is_ipv4},
        {"ipv6", is_ipv6},
        {"uri", is_uri},
        {"uri-reference", is_uri_reference},
        {"uuid", is_uuid},
        {"json-pointer", is_json_pointer},
        {"relative-json-pointer", is_relative_json_pointer},
        {"idn-email", NULL},
        {"idn-hostname", NULL},
        {"iri", NULL},
        {"iri-reference", NULL},
        {"regex", NULL},
        {"uri-template", NULL}};

    for (size_t i = 0; i < COUNT_OF(formats); i++) {
        if (bytes_equal(name, bytes_of(formats[i].name))) {
            return &formats[i];
        }
    }
    return NULL;
}
