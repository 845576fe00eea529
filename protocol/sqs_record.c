/* protocol/sqs_record.c: the ids of SQS messages, and their text.
 *
 * A derived id must never change, because clients keep it: it is the start of the SHA-256 of topic id, partition and offset.
 */
#include "protocol/sqs_record.h"

#include "base/crypto.h"

enum err sqs_derived_id(const struct sqs_record_place *place, struct uuid *out)
{
    uint8_t name[sizeof(place->topic_id.at) + 2 * sizeof(uint64_t)];
    const uint64_t numbers[] = {(uint64_t)place->partition, (uint64_t)place->offset};
    uint64_t halves[2] = {0};
    struct crypto_digest digest;

    memcpy(name, place->topic_id.at, sizeof(place->topic_id.at));
    for (size_t i = 0; i < sizeof(numbers); i++) {
        name[sizeof(place->topic_id.at) + i] = (uint8_t)(numbers[i / 8] >> (i % 8 * 8));
    }
    TRY(crypto_hash(CRYPTO_SHA_256, (struct bytes){name, sizeof(name)}, &digest));
    for (size_t i = 0; i < sizeof(halves); i++) {
        halves[i / 8] = halves[i / 8] << 8 | digest.at[i];
    }
    *out = uuid_random(halves[0], halves[1]);
    return OK;
}

static bool has_hyphen_before(size_t byte)
{
    return byte == 4 || byte == 6 || byte == 8 || byte == 10;
}

void sqs_uuid_text(struct uuid id, char out[SQS_UUID_TEXT_BYTES + 1])
{
    static const char digits[] = "0123456789abcdef";

    for (size_t i = 0; i < sizeof(id.at); i++) {
        if (has_hyphen_before(i)) {
            *out++ = '-';
        }
        *out++ = digits[id.at[i] >> 4];
        *out++ = digits[id.at[i] & 0xf];
    }
    *out = 0;
}

static int hex_value(uint8_t c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    return (c | 0x20) >= 'a' && (c | 0x20) <= 'f' ? (c | 0x20) - 'a' + 10 : -1;
}

bool sqs_uuid_parse(struct bytes text, struct uuid *out)
{
    size_t at = 0;

    if (text.len != SQS_UUID_TEXT_BYTES) {
        return false;
    }
    for (size_t i = 0; i < sizeof(out->at); i++, at += 2) {
        if (has_hyphen_before(i) && text.at[at++] != '-') {
            return false;
        }
        int high = hex_value(text.at[at]), low = hex_value(text.at[at + 1]);
        if (high < 0 || low < 0) {
            return false;
        }
        out->at[i] = (uint8_t)(high << 4 | low);
    }
    return true;
}
