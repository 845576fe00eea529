/* tests/unit/http_parser_test.c: which requests are accepted, and what is known of them. */
#include "broker/http/http_parser.h"

#include "tests/harness/test.h"

enum { BODY_BYTES_MAX = 8 };

#define CHUNKED "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n"

static enum http_status status_of(struct bytes request)
{
    struct http_parser *p = http_parser_new(BODY_BYTES_MAX);
    enum http_status status = http_parser_feed(p, &request);

    http_parser_free(p);
    return status;
}

TEST(requests_are_accepted_or_refused_with_the_right_status)
{
    static const struct {
        const char *request;
        enum http_status status;
    } cases[] = {
        {"GET /metrics HTTP/1.1\r\n\r\n", HTTP_OK},
        {"GET /metrics HTTP/1.0\r\n\r\n", HTTP_OK},
        {"get /metrics HTTP/1.1\r\n\r\n", HTTP_BAD_REQUEST},
        {"GET /metrics HTTP/2.0\r\n\r\n", HTTP_BAD_REQUEST},
        {"GET /metrics\r\n\r\n", HTTP_BAD_REQUEST},
        {"\x16\x03\x01\n\n", HTTP_BAD_REQUEST},
        {"POST / HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n", HTTP_BAD_REQUEST},
        {"POST / HTTP/1.1\r\nContent-Length: 9\r\n\r\n", HTTP_CONTENT_TOO_LARGE},
        {CHUNKED "5\r\n12345\r\n4\r\n6789", HTTP_CONTENT_TOO_LARGE},
        {"GET /metrics HTTP/1.1\r\nHost: a\r\n", HTTP_NEEDS_MORE},
        {"", HTTP_NEEDS_MORE},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_SAYS(status_of(bytes_of(cases[i].request)) == cases[i].status, "%s",
                   cases[i].request);
    }
}

TEST(a_head_or_a_trailer_without_end_is_refused)
{
    struct buf many;

    CHECK_EQ(status_of(arena_format(arena, "GET /%0*d", HTTP_HEAD_BYTES_MAX, 0)),
             HTTP_HEADERS_TOO_LARGE);
    CHECK_EQ(status_of(arena_format(arena, "GET / HTTP/1.1\r\nA:%*s", HTTP_HEAD_BYTES_MAX, "")),
             HTTP_HEADERS_TOO_LARGE);
    CHECK_EQ(status_of(arena_format(arena, CHUNKED "0\r\nA: %0*d", 2 * HTTP_HEAD_BYTES_MAX, 0)),
             HTTP_CONTENT_TOO_LARGE);
    buf_init(&many, HTTP_HEAD_BYTES_MAX);
    CHECK_OK(buf_add(&many, BYTES("GET / HTTP/1.1\r\n")));
    for (int i = 0; i <= HTTP_HEADERS_MAX; i++) {
        CHECK_OK(buf_add(&many, BYTES("A: b\r\n")));
    }
    CHECK_EQ(status_of(buf_view(&many)), HTTP_HEADERS_TOO_LARGE);
    buf_deinit(&many);
}

TEST(pipelined_requests_are_parsed_one_after_the_other)
{
    struct bytes input =
        BYTES("GET http://h:1/a/b?c=d HTTP/1.1\r\nEmpty:\r\nHOST:  h \r\n\r\n" CHUNKED
              "2\r\nab\r\n1\r\nc\r\n0\r\nHost: trailer\r\n\r\nGET / HTTP/1.1\r\nConnection: "
              "close\r\n\r\n");
    struct http_parser *p = http_parser_new(BODY_BYTES_MAX);
    const struct http_message *m = http_parser_message(p);

    CHECK_EQ(http_parser_feed(p, &input), HTTP_OK);
    CHECK_BYTES_EQ(m->method, BYTES("GET"));
    CHECK_BYTES_EQ(m->path, BYTES("/a/b"));
    CHECK_BYTES_EQ(m->query, BYTES("c=d"));
    CHECK_BYTES_EQ(http_header(m, "Host"), BYTES("h"));
    CHECK_BYTES_EQ(http_header(m, "Empty"), BYTES(""));
    CHECK(m->keep_alive);
    http_parser_reset(p);
    CHECK_EQ(http_parser_feed(p, &input), HTTP_OK);
    CHECK_BYTES_EQ(m->body, BYTES("abc"));
    CHECK(http_header(m, "Host").at == NULL);
    http_parser_reset(p);
    CHECK_EQ(http_parser_feed(p, &input), HTTP_OK);
    CHECK(!m->keep_alive && input.len == 0);
    http_parser_free(p);
}
