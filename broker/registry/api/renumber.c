/* broker/registry/api/renumber.c: resolves a clash of version numbers between two registries.
 *
 * Numbers clash if both registries add to a subject, or if the source deletes one permanently and begins it again. Records carry ids and
 * not numbers, so the source gets the number. Superseded versions are soft-deleted, so that `latest` is the source's. A version that this
 * cluster registered stays live, unless its topic is a mirror, because an application here may look it up.
 */
#include "broker/registry/api/renumber.h"

#include "broker/image/schema_ids.h"
#include "broker/image/schema_redirect.h"
#include "broker/registry/api/topics.h"

static bool put_version(struct rest_call *x, struct stored_version v)
{
    return rest_change(x, (struct schema_change){SCHEMA_VERSION_PUT, .version = v});
}

static bool redirect_referrers(struct rest_call *x, struct stored_version old, int32_t version)
{
    const struct schema_range all = schema_store_referrers(x->store, old.subject, old.version);

    for (int32_t at = all.first; at < all.end; at++) {
        struct stored_schema s = schema_store_referrer_at(x->store, at);

        if (!schema_redirect(&s, old, version, &x->response->arena)) {
            return rest_out_of_memory(x);
        }
        if (!rest_change(x, (struct schema_change){SCHEMA_PUT, .schema = s})) {
            return false;
        }
    }
    return true;
}

/* A later version with a higher id may have been copied before this one. */
static bool hide_later_versions(struct rest_call *x, struct stored_version old, int32_t new_id,
                                bool is_mirrored)
{
    const struct schema_range all = schema_store_versions(x->store, old.subject);

    for (int32_t at = all.first; at < all.end; at++) {
        struct stored_version v = schema_store_version_at(x->store, at);

        if (v.version <= old.version || v.is_deleted) {
            continue;
        }
        v.is_deleted = schema_ids_is_own(x->store, v.id) ? is_mirrored : v.id < new_id;
        if (v.is_deleted && !put_version(x, v)) {
            return false;
        }
    }
    return true;
}

bool rest_renumber(struct rest_call *x, struct stored_version old, int32_t new_id, int32_t next)
{
    const struct schema_range uses = schema_store_uses_in(x->store, old.subject, old.id);
    const bool is_mirrored = rest_is_mirrored(x, old.subject);
    struct stored_version moved = old;

    ASSERT(old.id != new_id && next > old.version);
    moved.version = next;
    moved.is_deleted = old.is_deleted || is_mirrored || !schema_ids_is_own(x->store, old.id);
    for (int32_t at = uses.first; at < uses.end; at++) {
        const struct stored_version other = schema_store_use_at(x->store, at);

        if (other.version != old.version) { /* so repeated clashes do not add versions */
            moved.version = other.version;
            moved.is_deleted = moved.is_deleted && other.is_deleted;
        }
    }
    return put_version(x, moved) && hide_later_versions(x, old, new_id, is_mirrored) &&
           redirect_referrers(x, old, moved.version);
}
