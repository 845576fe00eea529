/* broker/objects/s3_exchange.h: S3's protocol for one attempt: builds its signed HTTP requests, and interprets the responses.
 *
 * There is no I/O here. An attempt usually takes one request. It takes more if the server deletes only single objects, or if a page of
 * a listing has nothing new.
 */
#pragma once

#include "base/http_transfers.h"
#include "broker/objects/aws_credentials.h"
#include "broker/objects/object_backend.h"

enum { S3_CODE_BYTES = 64, S3_DETAIL_BYTES = 400 };

/* What earlier responses have shown about the server. All false at first. */
struct s3_server {
    bool verifies_crc32c; /* if set, an upload needs no MD5, which is expensive */
    bool rejects_crc32c;
    bool deletes_singly;
};

struct s3_exchange {
    const struct s3_settings *settings;
    struct s3_server *server;
    struct object_request *request;

    struct http_transfer transfer; /* set by s3_exchange_prepare() */
    struct object_page page;
    char why[OBJECT_WHY_BYTES]; /* the error message for clients after a failure */
    char detail
        [S3_DETAIL_BYTES]; /* the server's own text, which may name the bucket or the role: only for the broker's log */
    bool rejects_credentials;

    /* The rest is private. */
    struct arena arena;
    struct buf body;
    struct bytes continuation;
    uint32_t deleted, request_count;
    bool sent_crc32c, sent_batch;
};

struct s3_response {
    int status;
    struct bytes body;
    struct bytes content_range, bucket_region; /* headers; may be null */
    bool has_etag, has_crc32c, has_encryption; /* these headers are present */
    size_t got;                                /* bytes in the buffer of a get */
};

void s3_exchange_init(struct s3_exchange *x, const struct s3_settings *settings,
                      struct s3_server *server, struct object_request *request);
void s3_exchange_deinit(struct s3_exchange *x);

/* Fills x->transfer with the next request. This reads the whole content of a put. Can fail with
 * ERR_NOMEM. */
enum err s3_exchange_prepare(struct s3_exchange *x, const struct aws_credentials *credentials,
                             int64_t wall_ms);
/* Returns the attempt's result, one of those of struct object_request. With OK, *goes_on says that another request is needed. */
enum err s3_exchange_conclude(struct s3_exchange *x, const struct s3_response *response,
                              bool *goes_on);
