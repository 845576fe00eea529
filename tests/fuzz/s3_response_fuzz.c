/* tests/fuzz/s3_response_fuzz.c: S3's responses to each kind of request, with their XML.
 *
 * FORMAT   The first line is the Content-Range header, and the rest is the body. It is tried with several statuses.
 */
#include "broker/objects/s3_exchange.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void conclude(struct object_request *r, const struct s3_response *response)
{
    const struct s3_settings settings = {.prefix = BYTES("p/"), .region = BYTES("r")};
    struct s3_server server = {0};
    struct s3_exchange x;
    bool goes_on;

    s3_exchange_init(&x, &settings, &server, r);
    x.sent_batch = true;
    enum err e = s3_exchange_conclude(&x, response, &goes_on);
    ASSERT(e == OK || x.why[0] != 0);
    ASSERT(e != ERR_NOT_FOUND || r->verb == OBJECT_GET);
    ASSERT(x.page.count <= x.page.max && x.page.next.len <= OBJECT_LIST_NEXT_BYTES_MAX);
    ASSERT(x.page.next.at == NULL || bytes_compare(x.page.next, r->list.after) > 0);
    for (uint32_t i = 0; i < x.page.count; i++) {
        struct bytes key = x.page.entries[i].key;
        ASSERT(bytes_starts_with(key, r->key) &&
               (object_key_is_listable(key) || object_folder_is_valid(key)));
    }
    s3_exchange_deinit(&x);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const int statuses[] = {200, 404};
    const struct bytes input = {data, size}, keys[] = {BYTES("a"), BYTES("b")};
    const size_t body_start = (size_t)(bytes_find(input, '\n') + 1);
    struct object_request requests[] = {
        {.verb = OBJECT_PUT},
        {.verb = OBJECT_GET, .get = {.position = 2, .len = 4}},
        {.verb = OBJECT_DELETE, .remove = {keys, COUNT_OF(keys)}},
        {.verb = OBJECT_LIST,
         .key = BYTES("t/"),
         .list = {.after = BYTES("t/a"), .is_shallow = true, .entry_max = 3}},
    };

    for (size_t i = 0; i < COUNT_OF(requests) * COUNT_OF(statuses); i++) {
        const struct s3_response response = {.status = statuses[i % COUNT_OF(statuses)],
                                             .body = bytes_slice(input, body_start, size),
                                             .content_range =
                                                 bytes_trim(bytes_slice(input, 0, body_start)),
                                             .has_etag = true,
                                             .got = 4};
        conclude(&requests[i / COUNT_OF(statuses)], &response);
    }
    return 0;
}
