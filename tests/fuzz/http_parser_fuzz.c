/* tests/fuzz/http_parser_fuzz.c: the bytes of an HTTP connection, whole and one at a time.
 *
 * PASSES   A request that is accepted is within the limits, and is the same however its bytes are cut.
 */
#include "broker/http/http_parser.h"

enum { BODY_BYTES_MAX = 100 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static enum http_status feed(struct http_parser *p, struct bytes *input, size_t step)
{
    enum http_status status = HTTP_NEEDS_MORE;

    while (status == HTTP_NEEDS_MORE && input->len > 0) {
        struct bytes piece = bytes_slice(*input, 0, step);
        size_t len = piece.len;

        status = http_parser_feed(p, &piece);
        *input = bytes_slice(*input, len - piece.len, input->len);
    }
    return status;
}

static void check_same(const struct http_message *a, const struct http_message *b)
{
    ASSERT(a->body.len <= BODY_BYTES_MAX && a->header_count <= HTTP_HEADERS_MAX);
    ASSERT(bytes_equal(a->method, b->method) && bytes_equal(a->path, b->path));
    ASSERT(bytes_equal(a->query, b->query) && bytes_equal(a->body, b->body));
    ASSERT(a->header_count == b->header_count && a->keep_alive == b->keep_alive);
    for (int i = 0; i < a->header_count; i++) {
        ASSERT(bytes_equal(a->headers[i].name, b->headers[i].name));
        ASSERT(bytes_equal(a->headers[i].value, b->headers[i].value));
    }
}

/* The bytes follow `start`, so that random input reaches headers and bodies too. */
static void play(struct bytes start, struct bytes input)
{
    struct http_parser *whole = http_parser_new(BODY_BYTES_MAX);
    struct http_parser *cut = http_parser_new(BODY_BYTES_MAX);
    struct bytes start_again = start, input_again = input;

    ASSERT(feed(whole, &start, SIZE_MAX) == HTTP_NEEDS_MORE);
    ASSERT(feed(cut, &start_again, 1) == HTTP_NEEDS_MORE);
    while (feed(whole, &input, SIZE_MAX) == HTTP_OK) {
        ASSERT(feed(cut, &input_again, 1) == HTTP_OK && input.len == input_again.len);
        check_same(http_parser_message(whole), http_parser_message(cut));
        http_parser_reset(whole);
        http_parser_reset(cut);
    }
    http_parser_free(whole);
    http_parser_free(cut);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = {data, size};

    play(BYTES(""), input);
    play(BYTES("GET /a?b HTTP/1.1\r\n"), input);
    play(BYTES("POST / HTTP/1.1\r\nContent-Length: 3\r\n\r\n"), input);
    play(BYTES("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n"), input);
    return 0;
}
