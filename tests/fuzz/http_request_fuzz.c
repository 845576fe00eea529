/* tests/fuzz/http_request_fuzz.c: the parts of an HTTP request that are decoded after parsing: query, body, credentials, headers.
 *
 * PASSES   Parameters and credentials that are accepted have no zero byte, paging keeps within the rows, and only a client on
 *          loopback is local.
 */
#include "broker/http/http_login.h"
#include "broker/http/http_media.h"
#include "broker/http/http_origin.h"
#include "tools/api/api_page.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_parameters(struct arena *a, const struct api_parameters *p)
{
    struct cli_page wanted;
    struct api_page page;

    for (int i = 0; i < p->count; i++) {
        ASSERT(bytes_find(p->at[i].name, 0) < 0 && bytes_find(p->at[i].value, 0) < 0);
    }
    if (api_page_wanted(p, &wanted) == OK &&
        api_page_make(
            a,
            BYTES("{\"a\":\"x\\\"\",\"b\":null}\n{\"a\":null,\"b\":-1}\n{\"a\":\"\",\"b\":[2]}\n"),
            &wanted, &page) == OK) {
        ASSERT(page.count <= page.total && page.total <= 3);
    }
}

static void play_parameters(struct arena *a, struct bytes input)
{
    struct api_parameters p = {0};
    const struct cli_page wanted = {.search = BYTES("a"), .sort = BYTES("-a"), .limit = INT32_MAX};
    struct api_page page;

    (void)api_parameters_from_query(a, input, &p);
    check_parameters(a, &p);
    p.count = 0;
    (void)api_parameters_from_json(a, input, &p);
    (void)api_parameters_from_json(a, arena_format(a, "{\"sort\":%.*s}", BYTES_ARG(input)), &p);
    check_parameters(a, &p);
    (void)api_page_make(a, input, &wanted, &page);
}

static void check_credentials(enum err e, const struct sasl_credentials *c)
{
    ASSERT(e != OK || c->token.len > 0 ||
           (c->username.len > 0 && c->password.len > 0 && bytes_find(c->username, 0) < 0));
}

static void play_headers(struct arena *a, struct bytes input)
{
    const struct http_message m = {
        .method = BYTES("GET"),
        .headers = {{BYTES("Host"), input}, {BYTES("Origin"), input}, {BYTES("Cookie"), input}},
        .header_count = 3};
    const struct http_message to_localhost = {
        .headers = {{BYTES("Host"), BYTES("localhost")}, {input, input}}, .header_count = 2};
    const struct env_address elsewhere = {.host = "192.0.2.1"};
    struct sasl_credentials c;

    const char *const types[] = {"a/b", "a/c"};
    ASSERT(http_media_choose(input, types, 2) < 2 && http_media_find(input, types, 2) < 2);
    (void)http_host_is_address(http_host_name(&m));
    ASSERT(http_is_cross_site(&m, true) && http_cookie(&m, BYTES("a")).len <= input.len);
    ASSERT(!http_is_local(&m, &elsewhere) && !http_is_local(&to_localhost, &elsewhere));
    check_credentials(http_credentials_from_json(a, input, &c), &c);
    check_credentials(http_credentials_from_header(a, input, &c), &c);
    check_credentials(
        http_credentials_from_header(a, arena_format(a, "Basic %.*s", BYTES_ARG(input)), &c), &c);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = size == 0 ? BYTES("") : (struct bytes){data, size};
    struct arena arena;

    arena_init(&arena, SIZE_MAX / 2);
    play_parameters(&arena, input);
    play_headers(&arena, input);
    arena_deinit(&arena);
    return 0;
}
