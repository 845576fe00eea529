/* tests/fuzz/peer_connection_fuzz.c: arbitrary bytes on a peer connection to a cluster node.
 *
 * WHY      This covers the handshake, framing, cross-core delivery and requests together. No input may crash, hang or bloat the
 *          process, and a closed connection must leak nothing.
 * FORMAT   Byte 0 chooses the number of cores, and whether the handshake and the frame headers are fixed up so that the input
 *          gets past the checksums. Then come chunks to send, each after a length byte.
 * LIMITS   INPUT_MAX bytes; memory stays under LOAD_MAX after every chunk.
 */
#include "base/crc32c.h"
#include "broker/peers/peers_internal.h"
#include "tests/sim/peers_stage.h"

enum { INPUT_MAX = 4096, LOAD_MAX = 1 << 20, PIECE_US = 500 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void take(struct core *on, const struct peer_message *m)
{
    ASSERT(core_of_partition(on->node, &m->group, m->partition) == on->index);
}

static void asked(struct core *on, const struct peer_message *m, struct peer_request *q)
{
    peers_respond(on, q, m->head);
}

static const struct peer_handler takers[] = {{.kind = PEER_RAFT, .take = take, .asked = asked}};

static void send_bytes(struct env *env, int socket, struct bytes b)
{
    struct env_slice slice = {(void *)(uintptr_t)b.at, b.len};
    size_t sent;

    if (b.len > 0) {
        (void)env_send(env, socket, &slice, 1, &sent);
    }
}

static void greet(struct env *env, int socket, uint8_t how)
{
    uint8_t at[PEER_HELLO_BYTES_MAX];
    struct peer_hello h = {.version = PEER_VERSION,
                           .version_least = PEER_VERSION,
                           .node = 3,
                           .wanted = PEER_ANY_NODE,
                           .channel = how & 1,
                           .core = 1,
                           .core_count = 3,
                           .flags = (how & 4) != 0 ? PEER_RICH_BEATS : 0,
                           .frame_bytes_max = 1 << 20,
                           .cluster_id = (how & 2) != 0 ? BYTES("") : BYTES("stage")};

    send_bytes(env, socket, (struct bytes){at, peer_hello_write(at, &h)});
}

static void send_frame(struct env *env, int socket, struct bytes items, uint32_t sequence,
                       uint8_t how)
{
    uint8_t head[PEER_FRAME_HEAD_BYTES];
    struct peer_frame f = {.version = PEER_FRAME_VERSION,
                           .channel = how & 1,
                           .kind = items.len <= ((how & 4) != 0 ? (size_t)PEER_BEAT_BYTES : 0)
                                       ? PEER_FRAME_BEAT
                                       : PEER_FRAME_MESSAGES,
                           .sequence = sequence,
                           .length = (uint32_t)items.len,
                           .crc = crc32c(0, items)};

    peer_frame_write(head, &f);
    send_bytes(env, socket, (struct bytes){head, sizeof(head)});
    send_bytes(env, socket, items);
}

static void check_nothing_left(const struct peers_stage *s)
{
    for (int i = 0; i < s->nodes[0].cores; i++) {
        const struct peers *p = node_core(s->nodes[0].node, i)->peers;
        ASSERT(list_empty(&p->inbound) && list_empty(&p->inbound_allocated) &&
               list_empty(&p->inbound_admitted));
        ASSERT(list_empty(&p->loads) && list_empty(&p->requests) && p->load_bytes == 0);
    }
    ASSERT(s->nodes[0].node->peer_granted_bytes == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    int socket;

    if (size < 1 || size > INPUT_MAX) {
        return 0;
    }
    log_level_set(LOG_OFF);
    uint8_t how = data[0];
    struct peers_stage s = {.sim = sim_new(1, NULL), .takers = takers, .taker_count = 1};
    (void)stage_add(&s, 1 + how % 3);
    struct env *env = sim_node_env(sim_node_add(s.sim, "10.0.1.1"));
    struct env_endpoint to = stage_address(0);
    stage_ok(env_connect(env, &to, &socket));
    sim_run_for(s.sim, 10 * PIECE_US);
    if ((how & 4) != 0) {
        greet(env, socket, how >> 4);
        sim_run_for(s.sim, 10 * PIECE_US);
    }
    uint32_t sequence = 0;
    for (size_t at = 1; at < size; at += 1 + (size_t)data[at]) {
        struct bytes piece = bytes_slice((struct bytes){data, size}, at + 1, data[at]);
        if ((how & 8) != 0) {
            send_frame(env, socket, piece, sequence++, how >> 4);
        } else {
            send_bytes(env, socket, piece);
        }
        sim_run_for(s.sim, PIECE_US);
        ASSERT(node_core(s.nodes[0].node, 0)->peers->load_bytes < LOAD_MAX);
    }
    env_close_socket(env, socket);
    sim_run_for(s.sim, 100 * PIECE_US);
    check_nothing_left(&s);
    stage_free(&s);
    sim_free(s.sim);
    return 0;
}
