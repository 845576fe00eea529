/* broker/image/topic_name.c: the rules for topic names.
 *
 * Only the name is checked here. Collisions with other topics are found by image_topic_alike().
 */
#include "broker/image/topic_name.h"

#include "base/limits.h"

static bool name_character(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' ||
           c == '_' || c == '-';
}

bool topic_name_ok(struct bytes name, struct arena *arena, struct bytes *message)
{
    if (name.len == 0) {
        *message = BYTES("The topic name is empty.");
        return false;
    }
    if (bytes_equal(name, BYTES(".")) || bytes_equal(name, BYTES(".."))) {
        *message = BYTES("A topic cannot be named '.' or '..'.");
        return false;
    }
    if (name.len > TOPIC_NAME_BYTES_MAX) {
        *message = arena_format(
            arena, "A topic name can have at most %d characters, but this one has %zu.",
            TOPIC_NAME_BYTES_MAX, name.len);
        return false;
    }
    for (size_t i = 0; i < name.len; i++) {
        if (!name_character(name.at[i])) {
            *message = arena_format(arena,
                                    "Topic name '%.*s' has a character other than ASCII letters, "
                                    "digits, '.', '_' and '-'.",
                                    BYTES_ARG(name));
            return false;
        }
    }
    return true;
}

bool topic_name_is_valid(struct bytes name)
{
    struct arena none; /* an arena of size zero, so no message is formatted */
    struct bytes message;

    arena_init(&none, 0);
    return topic_name_ok(name, &none, &message);
}
