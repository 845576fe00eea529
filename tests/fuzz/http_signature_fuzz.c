/* tests/fuzz/http_signature_fuzz.c: the Authorization header, the date and the query of a signed request.
 *
 * PASSES   A signature that is read has a valid region and a bounded lifetime, and is not valid for a key that the input cannot know.
 */
#include "broker/http/http_signature.h"

#define HEADER \
    "AWS4-HMAC-SHA256 Credential=K/20260131/r/sqs/aws4_request, SignedHeaders=host, Signature=0"
#define QUERY                                                             \
    "X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=K/20260131/r/sns/" \
    "aws4_request&X-Amz-Date=20260131T235959Z"                            \
    "&X-Amz-Expires=1&X-Amz-SignedHeaders=host&X-Amz-Signature=0"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void play(struct arena *a, struct bytes authorization, struct bytes date, struct bytes query)
{
    const struct http_message m = {.method = BYTES("GET"),
                                   .path = date,
                                   .query = query,
                                   .body = BYTES(""),
                                   .headers = {{BYTES("Host"), date},
                                               {BYTES("X-Amz-Date"), date},
                                               {BYTES("Authorization"), authorization}},
                                   .header_count = 3};
    const struct crypto_digest key = {{1}, 32};
    struct bytes region = http_signature_region(&m);
    struct http_signature s;
    bool is_valid = false;

    ASSERT(region.at == NULL || http_signature_is_name(region));
    if (http_signature_read(a, &m, &s) == OK) {
        ASSERT(http_signature_is_name(s.region) && s.expires_s >= 0 &&
               s.expires_s <= HTTP_SIGNATURE_EXPIRES_S_MAX);
        ASSERT(http_signature_verify(a, &m, &s, &key, &is_valid) != OK || !is_valid);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = {data, MIN(size, (size_t)HTTP_HEAD_BYTES_MAX)},
                       date = BYTES("20260131T235959Z");
    struct arena a;

    arena_init(&a, 16 << 20);
    play(&a, input, date, BYTES(""));
    play(&a, BYTES(HEADER), input, BYTES(""));
    play(&a, BYTES(HEADER), date, input);
    play(&a,
         arena_format(&a, "AWS4-HMAC-SHA256 Credential=K/20260131/%.*s," HEADER, BYTES_ARG(input)),
         date, BYTES(""));
    play(&a, BYTES_NULL, date, input);
    play(&a, BYTES_NULL, date, arena_format(&a, "%.*s&" QUERY, BYTES_ARG(input)));
    arena_deinit(&a);
    return 0;
}
