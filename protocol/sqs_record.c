/* protocol/sqs_record.c: the ids of SQS messages.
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
