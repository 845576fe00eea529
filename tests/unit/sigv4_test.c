/* tests/unit/sigv4_test.c: AWS Signature Version 4. The expected signature is the one that botocore 1.45 computes. */
#include "protocol/sigv4.h"
#include "tests/harness/test.h"

#define SIGNATURE "cdd97e435bd79b7a13d3c4479ae88d8f23fb31e6c1e3ab7337a26799950aa29c"

static enum err sign(struct arena *a, struct bytes *authorization, struct bytes *signature)
{
    const struct sigv4_field query[] = {{BYTES("prefix"), BYTES("a/b c")},
                                        {BYTES("delete"), BYTES("")},
                                        {BYTES("a-b"), BYTES("1")},
                                        {BYTES("a"), BYTES("2")}};
    const struct sigv4_field headers[] = {{BYTES("X-B"), BYTES("2")},
                                          {BYTES("Host"), BYTES("example.com")},
                                          {BYTES("x-a"), BYTES("  one \t two ")},
                                          {BYTES("x-b"), BYTES("1")}};
    struct sigv4_request r = {.method = BYTES("POST"),
                              .path = sigv4_encode(a, BYTES("/b/a b+c=\xc3\xa9/~x"), true),
                              .query = sigv4_query(a, query, COUNT_OF(query)),
                              .headers = headers,
                              .header_count = COUNT_OF(headers),
                              .time = sigv4_time(a, INT64_C(1769903999999)),
                              .region = BYTES("eu-west-1"),
                              .service = BYTES("s3")};

    TRY(sigv4_hash(a, BYTES("body"), &r.payload_hash));
    TRY(sigv4_signature(a, &r, BYTES("se/cret+"), signature));
    return sigv4_authorization(a, &r, BYTES("id"), BYTES("se/cret+"), authorization);
}

TEST(a_signature_is_right_or_memory_ran_out)
{
    struct bytes authorization = BYTES_NULL, signature = BYTES_NULL;
    enum err e = ERR_NOMEM;

    for (size_t used = 8192; e == ERR_NOMEM;
         used -= 16) { /* the arena ends at each allocation in turn */
        struct arena a;
        arena_init(&a, 8192);
        (void)arena_alloc(&a, used);
        e = sign(&a, &authorization, &signature);
        arena_deinit(&a);
        CHECK(used > 0);
    }
    CHECK_OK(sign(arena, &authorization, &signature));
    CHECK_BYTES_EQ(signature, BYTES(SIGNATURE));
    CHECK_BYTES_EQ(authorization,
                   BYTES("AWS4-HMAC-SHA256 Credential=id/20260131/eu-west-1/s3/aws4_request, "
                         "SignedHeaders=host;x-a;x-b, Signature=" SIGNATURE));
}
