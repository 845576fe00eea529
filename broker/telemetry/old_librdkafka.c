/* broker/telemetry/old_librdkafka.c: finds librdkafka's version in a client's software name and version.
 *
 * Some bindings report only that version. Others report their own first, as in "2.5.0-rdkafka-2.5.0" or "0.2.0-librdkafka-2.6.0".
 */
#include "broker/telemetry/old_librdkafka.h"

enum { VERSION_PARTS = 3, PART_LIMIT = 1000, FIRST_CORRECT_VERSION = 2010001 };

/* Returns what follows the first `word` in `text`, or null if there is none. */
static struct bytes after(struct bytes text, struct bytes word)
{
    for (size_t at = 0; at < text.len; at++) {
        if (bytes_starts_with(bytes_slice(text, at, text.len), word)) {
            return bytes_slice(text, at + word.len, text.len);
        }
    }
    return BYTES_NULL;
}

/* "v2.10.1-RC1" becomes 2010001. Missing parts count as 0. */
static int32_t version_number(struct bytes text)
{
    size_t at = bytes_starts_with(text, BYTES("v"));
    int32_t number = 0;

    for (int i = 0; i < VERSION_PARTS; i++, at++) {
        int32_t part = 0;

        for (; at < text.len && text.at[at] >= '0' && text.at[at] <= '9'; at++) {
            part = MIN(part * 10 + (text.at[at] - '0'), PART_LIMIT - 1);
        }
        number = number * PART_LIMIT + part;
    }
    return number;
}

bool is_old_librdkafka(struct bytes name, struct bytes version)
{
    struct bytes library = after(version, BYTES("rdkafka-"));

    if (library.at == NULL && after(name, BYTES("rdkafka")).at == NULL &&
        !bytes_starts_with(name, BYTES("confluent-kafka-"))) {
        return false;
    }
    return version_number(library.at != NULL ? library : version) < FIRST_CORRECT_VERSION;
}
