/* tests/fuzz/jaas_fuzz.c: JAAS lines and files, and the credentials and OAuth extensions that are read from them.
 *
 * FORMAT   The input is the text. It is parsed both ways.
 */
#include "protocol/sasl/oauth.h"

enum { ARENA_BYTES = 4 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct bytes no_setting(const void *context, const char *name)
{
    (void)context;
    (void)name;
    return BYTES_NULL;
}

static void use(struct arena *arena, const struct jaas_module *m)
{
    struct sasl_credentials credentials;
    struct oauth_message read;
    struct bytes message;

    for (enum sasl_mechanism i = SASL_PLAIN; i < SASL_MECHANISM_COUNT; i++) {
        (void)sasl_credentials_read(i, m, (struct sasl_lookup){no_setting, NULL}, &credentials);
    }
    if (oauth_message_write(arena, BYTES("token"), m, &message) == OK) {
        ASSERT(oauth_message_read(arena, message, &read) == OK);
        ASSERT(bytes_equal(read.token, BYTES("token")));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct jaas_module *m = NULL;
    struct bytes text = {data, size};
    struct arena arena;

    arena_init(&arena, ARENA_BYTES);
    if (jaas_parse_line(&arena, text, &m) == OK ||
        jaas_parse_file(&arena, text, BYTES("KafkaServer"), &m) == OK) {
        use(&arena, m);
    }
    arena_deinit(&arena);
    return 0;
}
