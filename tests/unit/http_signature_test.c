/* tests/unit/http_signature_test.c: reads and verifies signatures. The requests were signed by botocore 1.45. */
#include "broker/http/http_signature.h"
#include "tests/harness/test.h"

static const char signed_post[] =
    "POST /000000000000/a%20b HTTP/1.1\r\nHost: example.com:9324\r\nX-Amz-Target: "
    "AmazonSQS.ListQueues\r\n"
    "Content-Type: application/x-amz-json-1.0\r\nX-Amz-Date: 20260131T235959Z\r\nUser-Agent: "
    "test\r\n"
    "Authorization: AWS4-HMAC-SHA256 Credential=KEYID/20260131/eu-west-1/sqs/aws4_request, "
    "SignedHeaders=content-type;host;x-amz-date;x-amz-target, "
    "Signature=5a6aea6699e5e008025b5ac751390c4108632c2159f3e20e8490a609b6f8a36b\r\nContent-Length: "
    "2\r\n\r\n{}";

static const char presigned_get[] =
    "GET /?Action=Publish&Message=a%20b%2Bc%2F%C3%A9&X-Amz-Algorithm=AWS4-HMAC-SHA256"
    "&X-Amz-Credential=KEYID%2F20260131%2Feu-west-1%2Fsns%2Faws4_request&X-Amz-Date="
    "20260131T235959Z"
    "&X-Amz-Expires=600&X-Amz-SignedHeaders=host"
    "&X-Amz-Signature=7d88224d032163a381410d7ba28108c12f65e1f7ceb49222629b6e77681cd44b"
    " HTTP/1.1\r\nHost: example.com:9324\r\n\r\n";

enum verdict { VALID, WRONG, MALFORMED, NOT_SIGNED };

/* Checks the request with the first `from` replaced by `to`. */
static enum verdict check_changed(struct arena *a, const char *request, const char *from,
                                  const char *to)
{
    const char *at = strstr(request, from);
    struct http_parser *p = http_parser_new(100);
    struct http_signature s;
    struct crypto_digest key;
    bool is_valid = false;

    ASSERT(at != NULL);
    struct bytes text =
        arena_format(a, "%.*s%s%s", (int)(at - request), request, to, at + strlen(from));
    CHECK_EQ(http_parser_feed(p, &text), HTTP_OK);
    enum err e = http_signature_read(a, http_parser_message(p), &s);
    if (e == OK) {
        const struct sigv4_request scope = {
            .time = s.time, .region = s.region, .service = s.service};

        CHECK_OK(sigv4_signing_key(a, &scope, BYTES("se/cret+"), &key));
        CHECK_OK(http_signature_verify(a, http_parser_message(p), &s, &key, &is_valid));
        CHECK(!is_valid ||
              (s.time_ms == INT64_C(1769903999000) && bytes_equal(s.key_id, BYTES("KEYID"))));
    }
    http_parser_free(p);
    if (e != OK) {
        return e == ERR_MALFORMED ? MALFORMED : NOT_SIGNED;
    }
    return is_valid ? VALID : WRONG;
}

struct change {
    const char *from, *to;
    enum verdict verdict;
};

static void check_changes(struct arena *a, const char *request, const struct change *changes,
                          size_t count)
{
    for (const struct change *c = changes; c < changes + count; c++) {
        CHECK_SAYS(check_changed(a, request, c->from, c->to) == c->verdict, "%s -> %s", c->from,
                   c->to);
    }
}

TEST(a_signature_in_the_header_covers_the_request)
{
    const struct change changes[] = {
        {"Agent: test", "Agent: other", VALID},
        {", Signature", ",Signature", VALID},
        {"{}", "[]", WRONG},
        {"ListQueues", "PurgeQueue", WRONG},
        {"Host:", "X-Amz-Target: AmazonSQS.PurgeQueue\r\nHost:", WRONG},
        {"Host:", "X-Amz-Content-Sha256: UNSIGNED-PAYLOAD\r\nHost:", WRONG},
        {"example.com", "example.org", WRONG},
        {"%20b", "%20b?Action=DeleteTopic", WRONG},
        {"235959Z", "235958Z", WRONG},
        {"eu-west-1", "eu-west-2", WRONG},
        {"Signature=5a", "Signature=5", WRONG},
        {";x-amz-target", "", MALFORMED},
        {";host", "", MALFORMED},
        {"Signature=", "Other=", MALFORMED},
        {"SHA256", "SHA1", MALFORMED},
        {"/20260131", "/20260130", MALFORMED},
        {"/aws4_request", "", MALFORMED},
        {"eu-west-1", "eu:west", MALFORMED},
        {"X-Amz-Date", "Date", MALFORMED},
        {"T235959Z", "T2359x9Z", MALFORMED},
        {"Authorization", "Other", NOT_SIGNED}};

    check_changes(arena, signed_post, changes, COUNT_OF(changes));
}

TEST(a_presigned_url_covers_its_query)
{
    const struct change changes[] = {
        {"a%20b", "a+b", VALID},
        {"%2F%C3", "/%c3", VALID},
        {"Action=Publish&", "&Action=Publish&&", VALID},
        {"%2Bc", "+c", WRONG},
        {"%A9&", "%A&", WRONG},
        {"Publish", "Publish&Subject=x", WRONG},
        {"Expires=600", "Expires=601", WRONG},
        {"GET", "POST", WRONG},
        {"Expires=600", "Expires=604801", MALFORMED},
        {"&X-Amz-Expires=600", "", MALFORMED},
        {"Host:", "X-Amz-Target: AmazonSQS.PurgeQueue\r\nHost:", MALFORMED},
        {"X-Amz-Signature", "Signature", NOT_SIGNED}};

    check_changes(arena, presigned_get, changes, COUNT_OF(changes));
}
