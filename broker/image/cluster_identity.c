/* broker/image/cluster_identity.c: derives and recognizes the ids of forks.
 *
 * The first half of a fork's UUID is a hash of its name, which makes the command repeatable. The second half also covers the original.
 */
#include "broker/image/cluster_identity.h"

#include "broker/image/image_edit.h"

#include <stdio.h>

enum { HALF = sizeof(struct uuid) / 2 };

/* Returns the UUID in a fork's cluster id, or zero if the cluster is not a fork. */
static struct uuid fork_of(struct bytes cluster_id)
{
    struct uuid fork;

    return bytes_starts_with(cluster_id, BYTES(FORK_ID_PREFIX)) &&
                   uuid_parse(bytes_slice(cluster_id, strlen(FORK_ID_PREFIX), cluster_id.len),
                              &fork) == OK
               ? fork
               : (struct uuid){{0}};
}

bool cluster_id_is_fork(struct bytes cluster_id)
{
    return !uuid_is_zero(fork_of(cluster_id));
}

void cluster_id_of_fork(struct bytes cluster_id, struct bytes name, char out[FORK_ID_BYTES])
{
    const uint64_t named = bytes_hash(name, 1);
    const struct uuid now = fork_of(cluster_id),
                      next = uuid_random(named, bytes_hash(cluster_id, named));
    char text[UUID_TEXT_BYTES + 1];

    uuid_text(memcmp(now.at, next.at, HALF) == 0 ? now : next, text);
    (void)snprintf(out, FORK_ID_BYTES, FORK_ID_PREFIX "%s", text);
}

struct uuid cluster_incarnation_id(struct bytes cluster_id, uint64_t incarnation)
{
    struct uuid out = fork_of(cluster_id);

    for (int i = 0; i < HALF; i++) {
        out.at[i] = (uint8_t)(incarnation >> (8 * i));
    }
    return out;
}

const struct cluster_identity_record *image_cluster_identity(const struct image *i)
{
    return image_record_count(i, RECORDS_CLUSTER_IDENTITY) == 0
               ? NULL
               : image_record_at(i, RECORDS_CLUSTER_IDENTITY, 0);
}

int32_t image_copy_count(const struct image *i)
{
    const struct cluster_identity_record *r = image_cluster_identity(i);

    return r == NULL ? 0 : r->copy_count;
}

bool image_is_inherited(const struct image *i)
{
    const struct cluster_identity_record *r = image_cluster_identity(i);

    return cluster_id_is_fork(image_cluster_id(i)) &&
           (r == NULL || !bytes_equal(r->cluster_id, image_cluster_id(i)));
}

void image_edit_forget_inherited(struct image_edit *edit, struct bytes cluster_id)
{
    const struct uuid fork = fork_of(cluster_id);
    const struct image *image = image_edit_image(edit);

    for (int32_t i = 0; !uuid_is_zero(fork) && i < image_broker_count(image); i++) {
        struct image_broker b = *image_broker_at(image, i);
        /* A quorum rebuild erases the incarnation ids. */
        bool is_inherited = uuid_is_zero(b.incarnation)
                                ? image_is_inherited(image)
                                : memcmp(b.incarnation.at + HALF, fork.at + HALF, HALF) != 0;

        if (b.epoch >= 0 && b.endpoint_count > 0 && is_inherited) {
            b.endpoint_count = 0;
            image_edit_broker_put(edit, &b);
        }
    }
}
