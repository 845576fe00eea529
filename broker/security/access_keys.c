/* broker/security/access_keys.c: finds and removes the access keys of a user.
 *
 * Keys are ordered by id, which is what a signed request needs. Administration is rare, so it searches all keys.
 */
#include "broker/security/access_keys.h"

struct bytes access_key_user(const struct access_key_record *key)
{
    return bytes_slice(key->principal, strlen(ACCESS_KEY_USER_PREFIX), key->principal.len);
}

int32_t access_keys_count(const struct image *image, struct bytes user)
{
    int32_t count = 0;

    for (int32_t i = 0; i < image_record_count(image, RECORDS_ACCESS_KEY); i++) {
        count += bytes_equal(access_key_user(image_record_at(image, RECORDS_ACCESS_KEY, i)), user);
    }
    return count;
}

void access_key_remove(struct metadata *m, struct bytes key_id)
{
    const struct access_key_record removal = {
        .key_id = key_id, .removed = true, .principal = BYTES(""), .secret = BYTES("")};

    metadata_put_record(m, &access_key_record_message, &removal);
}

int32_t access_keys_remove(struct metadata *m,
                           bool (*matches)(const void *context, struct bytes user),
                           const void *context)
{
    const struct image *draft = metadata_draft(m);
    int32_t count = 0;

    for (int32_t i = 0; i < image_record_count(draft, RECORDS_ACCESS_KEY); i++) {
        const struct access_key_record *key = image_record_at(draft, RECORDS_ACCESS_KEY, i);

        if (matches(context, access_key_user(key))) {
            access_key_remove(m, key->key_id);
            count++;
        }
    }
    return count;
}
