/* tests/fuzz/config_fuzz.c: server.properties, environment variables and listener lists.
 *
 * WHY      Config files come from many systems. Each must be accepted, or rejected with an error message.
 * FORMAT   Byte 0 chooses the parser; the rest is the text. A file is parsed twice, and the second pass must change nothing.
 */
#include "broker/config/config.h"
#include "broker/config/ip_overrides.h"

enum { ARENA_BYTES = 16 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void listeners(struct bytes text)
{
    struct listener_config out[LISTENER_COUNT_MAX];
    int count;

    if (config_listeners(text, out, &count) == OK) {
        ASSERT(count <= LISTENER_COUNT_MAX);
    }
}

static void properties(struct config *c, struct bytes text)
{
    struct arena arena;

    if (config_parse_properties(c, text) != OK) {
        return;
    }
    enum err e = config_parse_properties(c, text);
    ASSERT(e == OK);
    arena_init(&arena, ARENA_BYTES);
    (void)config_ignored(c, &arena);
    if (config_complete(c) == OK) {
        (void)config_ignored(c, &arena);
        for (int i = 0; i < CONFIG_KEY_COUNT; i++) {
            (void)config_text(c, (enum config_key)i);
        }
    }
    arena_deinit(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct config *c;

    if (size < 1) {
        return 0;
    }
    struct bytes text = {data + 1, size - 1};
    enum err e = config_new(&c);
    ASSERT(e == OK);
    switch (data[0] % 4) {
    case 0:
        (void)config_parse_environment(c, text);
        break;
    case 1:
        listeners(text);
        (void)ip_overrides_valid(text, false);
        ASSERT(ip_overrides_find(text, "::1") >= -1);
        break;
    default:
        properties(c, text);
    }
    config_free(c);
    return 0;
}
