/* broker/handlers/describe_access_keys.c: DescribeAccessKeys, one of Weir's own requests.
 *
 * The list needs no paging, because a cluster has at most ACCESS_KEYS_MAX keys.
 */
#include "schema/describe_access_keys.h"
#include "broker/handlers/handler.h"
#include "broker/security/access_keys.h"

void handle_describe_access_keys(struct request *rq, const struct describe_access_keys_request *in,
                                 struct describe_access_keys_response *out)
{
    (void)in;
    out->keys = describe_access_keys_response_keys_new(
        rq->arena, rq->image == NULL ? 0 : image_record_count(rq->image, RECORDS_ACCESS_KEY));
    for (int32_t i = 0; i < out->keys.len; i++) {
        const struct access_key_record *key = image_record_at(rq->image, RECORDS_ACCESS_KEY, i);

        out->keys.at[i].key_id = key->key_id;
        out->keys.at[i].user = access_key_user(key);
        out->keys.at[i].created_ms = key->created_ms;
    }
}
