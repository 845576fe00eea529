/* broker/peers/peer_hello.c: encodes, decodes and validates the hello message.
 *
 * A wrong address, a copied data directory or a node of another cluster would otherwise be noticed only by the damage it does.
 * Each is detected before the first message, with an error that says what to do.
 * The hello guards against mistakes, not attackers: it is not authentication.
 */
#include "broker/peers/peer_hello.h"

#include "base/crc32c.h"
#include "broker/peers/quorum_term.h"
#include "protocol/wire.h"

enum { FIXED_BYTES = 10, CRC_BYTES = 4, CORES_MAX = 1024, ID_SHOWN = 36 };

static void put_text(struct wire_writer *w, struct bytes text, size_t max)
{
    struct bytes cut = bytes_slice(text, 0, max);

    wire_put_u16(w, (uint16_t)cut.len);
    wire_put_bytes(w, cut);
}

/* Reads a string. Unprintable characters and quotes are rejected, because they could forge a log line. */
static struct bytes read_text(struct wire_reader *r, size_t max)
{
    size_t len = wire_u16(r);
    struct bytes text = wire_bytes(r, len);

    if (text.len > max) {
        wire_fail(r, ERR_MALFORMED);
        return BYTES("");
    }
    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] < ' ' || text.at[i] >= 0x7f || text.at[i] == '"') {
            wire_fail(r, ERR_MALFORMED);
        }
    }
    return text;
}

static void put_lineage(struct wire_writer *w, const struct peer_lineage *l)
{
    wire_put_uuid(w, l->identity);
    wire_put_u32(w, l->start);
    wire_put_u32(w, l->step);
    history_mark_write(w, l->previous);
    wire_put_uuid(w, l->registered_directory);
    wire_put_uuid(w, l->seen_directory);
    history_mark_write(w, l->seen);
    wire_put_u8(w, l->is_after_rebuild);
    wire_put_u8(w, l->is_restoring);
    wire_put_u8(w, l->is_older);
}

static void read_lineage(struct wire_reader *r, struct peer_lineage *out)
{
    out->identity = wire_uuid(r);
    out->start = wire_u32(r);
    out->step = wire_u32(r);
    out->previous = history_mark_read(r);
    out->registered_directory = wire_uuid(r);
    out->seen_directory = wire_uuid(r);
    out->seen = history_mark_read(r);
    out->is_after_rebuild = wire_u8(r) != 0;
    out->is_restoring = wire_u8(r) != 0;
    out->is_older = wire_u8(r) != 0;
}

size_t peer_hello_write(uint8_t at[PEER_HELLO_BYTES_MAX], const struct peer_hello *h)
{
    struct wire_writer w = wire_writer_of(at, PEER_HELLO_BYTES_MAX);

    wire_put_u32(&w, PEER_MAGIC);
    wire_put_u16(&w, h->version);
    wire_put_u16(&w, h->version_least);
    uint8_t *length = wire_room(&w, sizeof(uint16_t));
    wire_put_i32(&w, h->node);
    wire_put_i32(&w, h->wanted);
    wire_put_u8(&w, h->channel);
    wire_put_u16(&w, h->core);
    wire_put_u16(&w, h->core_count);
    wire_put_u64(&w, h->incarnation);
    wire_put_uuid(&w, h->directory_id);
    wire_put_u32(&w, h->feature_level);
    wire_put_u32(&w, h->features_in_use);
    wire_put_u32(&w, h->frame_bytes_max);
    put_text(&w, h->cluster_id, PEER_CLUSTER_ID_BYTES_MAX);
    put_text(&w, h->refusal, PEER_REFUSAL_BYTES_MAX);
    wire_put_u32(&w, h->quorum_term);
    if (h->flags != 0) {
        wire_put_u8(&w, h->flags);
    }
    if ((h->flags & PEER_HAS_VERSION) != 0) {
        wire_put_u64(&w, (uint64_t)h->metadata_version);
    }
    if ((h->flags & PEER_HAS_LINEAGE) != 0) {
        put_lineage(&w, &h->lineage);
    }
    if ((h->flags & PEER_HAS_RESTORE) != 0) {
        wire_put_u64(&w, (uint64_t)h->restored_ms);
    }
    size_t len = (size_t)(w.at - at);
    wire_store_u16(length, (uint16_t)(len - FIXED_BYTES + CRC_BYTES));
    wire_put_u32(&w, crc32c(0, (struct bytes){at, len}));
    return len + CRC_BYTES;
}

static enum err read_fields(struct wire_reader *r, struct peer_hello *out)
{
    out->node = wire_i32(r);
    out->wanted = wire_i32(r);
    out->channel = wire_u8(r);
    out->core = wire_u16(r);
    out->core_count = wire_u16(r);
    out->incarnation = wire_u64(r);
    out->directory_id = wire_uuid(r);
    out->feature_level = wire_u32(r);
    out->features_in_use = wire_u32(r);
    out->frame_bytes_max = wire_u32(r);
    out->cluster_id = read_text(r, PEER_CLUSTER_ID_BYTES_MAX);
    out->refusal = read_text(r, PEER_REFUSAL_BYTES_MAX);
    out->quorum_term = r->end - r->at >= (ptrdiff_t)sizeof(uint32_t) ? wire_u32(r) : 0;
    out->flags = r->at < r->end ? wire_u8(r) : 0;
    out->metadata_version = (out->flags & PEER_HAS_VERSION) != 0 ? wire_i64(r) : 0;
    if ((out->flags & PEER_HAS_LINEAGE) != 0) {
        read_lineage(r, &out->lineage);
    }
    out->restored_ms = (out->flags & PEER_HAS_RESTORE) != 0 ? wire_i64(r) : 0;
    if (r->err != OK || out->node < 0 || out->quorum_term > INT32_MAX ||
        out->core >= out->core_count || out->core_count > CORES_MAX) {
        return ERR_MALFORMED;
    }
    return OK;
}

enum err peer_hello_read(struct bytes in, struct peer_hello *out)
{
    struct wire_reader r = wire_reader_of(in);

    *out = (struct peer_hello){0};
    if (in.len < sizeof(uint32_t)) {
        return ERR_AGAIN;
    }
    if (wire_u32(&r) != PEER_MAGIC) {
        return ERR_MALFORMED;
    }
    if (in.len < FIXED_BYTES) {
        return ERR_AGAIN;
    }
    out->version = wire_u16(&r);
    out->version_least = wire_u16(&r);
    size_t length = wire_u16(&r);
    if (length < CRC_BYTES || length > PEER_HELLO_BYTES_MAX - FIXED_BYTES ||
        in.len > FIXED_BYTES + length) {
        return ERR_MALFORMED;
    }
    if (in.len < FIXED_BYTES + length) {
        return ERR_AGAIN;
    }
    struct bytes summed = bytes_slice(in, 0, in.len - CRC_BYTES);
    if (crc32c(0, summed) != wire_load_u32(in.at + summed.len)) {
        return ERR_MALFORMED;
    }
    if (out->version_least > PEER_VERSION) {
        return OK;
    }
    r.end -= CRC_BYTES;
    return read_fields(&r, out); /* trailing fields from newer versions are ignored */
}

/* Compares the cluster ids in the hellos of the dialing node and the accepting node. */
static enum err check_cluster(const struct peer_hello *dialer, const struct peer_hello *acceptor)
{
    struct bytes a = dialer->cluster_id, b = acceptor->cluster_id;

    if (b.len == 0) {
        return fail(ERR_USAGE, "node %d has not joined a cluster yet", acceptor->node);
    }
    if (a.len > 0 && !bytes_equal(a, b)) {
        return fail(ERR_USAGE,
                    "node %d belongs to cluster %.*s, node %d to cluster %.*s: check the addresses",
                    dialer->node, BYTES_ARG(bytes_slice(a, 0, ID_SHOWN)), acceptor->node,
                    BYTES_ARG(bytes_slice(b, 0, ID_SHOWN)));
    }
    return OK;
}

/* Compares the quorum terms (quorum_term.h). A node that is in no cluster has no metadata, so it is compatible with any quorum. */
static enum err check_quorum(const struct peer_hello *a, const struct peer_hello *b)
{
    if (a->quorum_term == b->quorum_term || a->cluster_id.len == 0 || b->cluster_id.len == 0) {
        return OK;
    }
    if (quorum_generation(a->quorum_term) == quorum_generation(b->quorum_term)) {
        return fail(
            ERR_USAGE,
            "the metadata quorum was rebuilt twice, for node %d and for node %d: stop the one "
            "to keep and run 'weir raft recover' on it again",
            a->node, b->node);
    }
    return fail(
        ERR_USAGE,
        "the metadata quorum was rebuilt without node %d, which must fetch the new metadata "
        "through its voters or seeds (an older version cannot: upgrade it)",
        a->quorum_term < b->quorum_term ? a->node : b->node);
}

static enum err check_features(const struct peer_hello *of, const struct peer_hello *by)
{
    if (of->feature_level < by->features_in_use) {
        return fail(ERR_USAGE,
                    "node %d supports feature level %" PRIu32
                    ", but the cluster is at level %" PRIu32
                    ": run a newer version on it, without weir.feature.level.max",
                    of->node, of->feature_level, by->features_in_use);
    }
    return OK;
}

enum err peer_hello_check(const struct peer_hello *mine, const struct peer_hello *theirs,
                          bool dialled)
{
    const struct peer_hello *dialer = dialled ? mine : theirs, *acceptor = dialled ? theirs : mine;

    if (theirs->version_least > mine->version || theirs->version < mine->version_least) {
        return fail(ERR_USAGE,
                    "the nodes use incompatible versions %u and %u of the inter-node protocol: "
                    "upgrade the older node",
                    mine->version, theirs->version);
    }
    TRY(check_cluster(dialer, acceptor));
    if (dialer->wanted != PEER_ANY_NODE && dialer->wanted != acceptor->node) {
        return fail(ERR_USAGE, "node %d answers at the address of node %d", acceptor->node,
                    dialer->wanted);
    }
    if (mine->node == theirs->node &&
        dialer->cluster_id.len > 0) { /* a node outside any cluster has no final node id yet */
        bool itself = uuid_equal(mine->directory_id, theirs->directory_id);
        return fail(ERR_USAGE,
                    itself ? "node %d reaches itself at this address"
                           : "two nodes have node.id %d: each needs its own",
                    mine->node);
    }
    TRY(check_quorum(dialer, acceptor));
    TRY(check_features(mine, theirs));
    return check_features(theirs, mine);
}
