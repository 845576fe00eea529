/* protocol/sasl/oauth.c: the client's only message: "n,," ^A "auth=Bearer TOKEN" ^A { "key=value" ^A } ^A
 *
 * The allowed characters are the same as in Kafka.
 */
#include "protocol/sasl/oauth.h"

#include "protocol/sasl/scram.h"

enum { SEPARATOR = 1 };

static bool is_letter(uint8_t c)
{
    return (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
}

static bool is_token_character(uint8_t c)
{
    return is_letter(c) || (c >= '0' && c <= '9') || (c != 0 && strchr("-_~+/.=", c) != NULL);
}

static bool is_value_character(uint8_t c)
{
    return (c >= ' ' && c <= '~') || c == '\t' || c == '\r' || c == '\n';
}

static bool consists_of(struct bytes text, bool (*allowed)(uint8_t))
{
    size_t i = 0;

    while (i < text.len && allowed(text.at[i])) {
        i++;
    }
    return i > 0 && i == text.len;
}

enum err oauth_message_read(struct arena *a, struct bytes message, struct oauth_message *out)
{
    struct bytes auth = BYTES_NULL;

    TRY(sasl_read_gs2_header(a, &message, &out->acting_as));
    bool valid = sasl_take_field(&message, SEPARATOR).len == 0;
    while (valid && message.len > 1) {
        struct bytes value = sasl_take_field(&message, SEPARATOR);
        struct bytes key = sasl_take_field(&value, '=');

        valid = consists_of(key, is_letter) && consists_of(value, is_value_character);
        auth = bytes_equal(key, BYTES("auth")) ? value : auth;
    }
    if (!valid || message.len != 1 || message.at[0] != SEPARATOR) {
        return fail(ERR_MALFORMED, "the OAUTHBEARER message is malformed");
    }
    struct bytes scheme = sasl_take_field(&auth, ' ');
    out->token = bytes_trim(auth);
    if (!bytes_equal_ignoring_case(scheme, BYTES("Bearer")) ||
        !consists_of(out->token, is_token_character)) {
        return fail(ERR_MALFORMED, "the OAUTHBEARER message has no bearer token");
    }
    return OK;
}

/* Returns null if the option is not an extension. */
static struct bytes extension_name(struct bytes option)
{
    const struct bytes prefixes[] = {BYTES("extension_"), BYTES("unsecuredLoginExtension_")};

    for (size_t i = 0; i < COUNT_OF(prefixes); i++) {
        if (bytes_starts_with(option, prefixes[i])) {
            return bytes_slice(option, prefixes[i].len, option.len);
        }
    }
    return BYTES_NULL;
}

enum err oauth_message_write(struct arena *a, struct bytes token, const struct jaas_module *options,
                             struct bytes *out)
{
    struct bytes extensions = BYTES("");

    if (!consists_of(token, is_token_character)) {
        return fail(ERR_USAGE, "the OAuth token is empty or has invalid characters");
    }
    for (const struct jaas_option *o = options == NULL ? NULL : options->options;
         o != NULL && !a->exhausted; o = o->next) {
        struct bytes name = extension_name(o->name);
        if (name.at == NULL) {
            continue;
        }
        if (!consists_of(name, is_letter) || bytes_equal(name, BYTES("auth")) ||
            !consists_of(o->value, is_value_character)) {
            return fail(ERR_USAGE,
                        "the OAuth extension '%.*s' needs a name of letters other than 'auth', and "
                        "a printable value",
                        BYTES_ARG(name));
        }
        extensions = arena_format(a, "%.*s=%.*s\1%.*s", BYTES_ARG(name), BYTES_ARG(o->value),
                                  BYTES_ARG(extensions));
    }
    if (!a->exhausted) {
        *out = arena_format(a, "n,,\1auth=Bearer %.*s\1%.*s\1", BYTES_ARG(token),
                            BYTES_ARG(extensions));
    }
    return a->exhausted ? fail(ERR_NOMEM, "the OAuth token is too large") : OK;
}
