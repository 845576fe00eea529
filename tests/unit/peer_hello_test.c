/* tests/unit/peer_hello_test.c: which peer handshakes are accepted, and the error messages for the others. */
#include "broker/peers/peer_hello.h"
#include "broker/peers/quorum_term.h"
#include "tests/harness/test.h"

#include "base/crc32c.h"
#include "protocol/wire.h"

static struct peer_hello hello_of(int32_t node, int32_t wanted)
{
    return (struct peer_hello){.version = PEER_VERSION,
                               .version_least = PEER_VERSION,
                               .node = node,
                               .wanted = wanted,
                               .channel = 1,
                               .core = 2,
                               .core_count = 3,
                               .incarnation = 4,
                               .directory_id = {{(uint8_t)node, 1}},
                               .feature_level = 5,
                               .features_in_use = 4,
                               .frame_bytes_max = 6,
                               .cluster_id = BYTES("one")};
}

TEST(a_greeting_is_read_as_it_was_written)
{
    uint8_t at[PEER_HELLO_BYTES_MAX];
    struct peer_hello h = hello_of(7, 8), got;

    h.refusal = BYTES("go away");
    size_t len = peer_hello_write(at, &h);
    for (size_t part = 0; part < len; part++) {
        CHECK_ERR(peer_hello_read((struct bytes){at, part}, &got), ERR_AGAIN);
    }
    CHECK_OK(peer_hello_read((struct bytes){at, len}, &got));
    CHECK_EQ(got.version, h.version);
    CHECK_EQ(got.version_least, h.version_least);
    CHECK_EQ(got.node, h.node);
    CHECK_EQ(got.wanted, h.wanted);
    CHECK_EQ(got.channel, h.channel);
    CHECK_EQ(got.core, h.core);
    CHECK_EQ(got.core_count, h.core_count);
    CHECK_EQ(got.incarnation, h.incarnation);
    CHECK(uuid_equal(got.directory_id, h.directory_id));
    CHECK_EQ(got.feature_level, h.feature_level);
    CHECK_EQ(got.features_in_use, h.features_in_use);
    CHECK_EQ(got.frame_bytes_max, h.frame_bytes_max);
    CHECK(bytes_equal(got.cluster_id, h.cluster_id));
    CHECK(bytes_equal(got.refusal, h.refusal));
    CHECK_ERR(peer_hello_read((struct bytes){at, len + 1}, &got), ERR_MALFORMED);
}

TEST(the_metadata_version_travels_only_with_its_flag)
{
    uint8_t at[PEER_HELLO_BYTES_MAX];
    struct peer_hello h = hello_of(7, 8), got;

    h.metadata_version = INT64_C(1) << 40;
    h.flags = PEER_WANTS_OFFERS;
    CHECK_OK(peer_hello_read((struct bytes){at, peer_hello_write(at, &h)}, &got));
    CHECK_EQ(got.metadata_version, 0);
    h.flags |= PEER_HAS_VERSION;
    CHECK_OK(peer_hello_read((struct bytes){at, peer_hello_write(at, &h)}, &got));
    CHECK_EQ(got.metadata_version, h.metadata_version);
    CHECK_EQ(got.flags, h.flags);
}

TEST(the_longest_greeting_fits)
{
    uint8_t at[PEER_HELLO_BYTES_MAX], text[2 * PEER_HELLO_BYTES_MAX];
    struct peer_hello h = hello_of(7, 8), got;

    memset(text, 'x', sizeof(text));
    h.flags = PEER_HAS_VERSION;
    h.cluster_id = h.refusal = (struct bytes){text, sizeof(text)};
    size_t len = peer_hello_write(at, &h);
    CHECK_OK(peer_hello_read((struct bytes){at, len}, &got));
    CHECK_EQ(got.cluster_id.len, PEER_CLUSTER_ID_BYTES_MAX);
    CHECK_EQ(got.refusal.len, PEER_REFUSAL_BYTES_MAX);
}

TEST(a_damaged_greeting_is_never_taken)
{
    uint8_t at[PEER_HELLO_BYTES_MAX];
    struct peer_hello h = hello_of(7, 8), got;
    size_t len = peer_hello_write(at, &h);

    for (size_t bit = 0; bit < 8 * len; bit++) {
        at[bit / 8] ^= (uint8_t)(1u << bit % 8);
        CHECK(peer_hello_read((struct bytes){at, len}, &got) != OK);
        at[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
}

TEST(a_text_that_could_forge_a_line_of_the_log_is_not_taken)
{
    uint8_t at[PEER_HELLO_BYTES_MAX];
    struct peer_hello h = hello_of(7, 8), got;

    h.refusal = BYTES("x\nERROR all is lost");
    size_t len = peer_hello_write(at, &h);
    CHECK_ERR(peer_hello_read((struct bytes){at, len}, &got), ERR_MALFORMED);
}

TEST(of_a_later_protocol_the_versions_are_read)
{
    uint8_t at[PEER_HELLO_BYTES_MAX];
    struct peer_hello mine = hello_of(1, 2), got;
    struct wire_writer w = wire_writer_of(at, sizeof(at));

    wire_put_u32(&w, PEER_MAGIC);
    wire_put_u16(&w, PEER_VERSION + 2);
    wire_put_u16(&w, PEER_VERSION + 1);
    wire_put_u16(&w, 9);
    wire_put_bytes(&w, BYTES("what?"));
    size_t len = (size_t)(w.at - at);
    wire_put_u32(&w, crc32c(0, (struct bytes){at, len}));
    CHECK_OK(peer_hello_read((struct bytes){at, len + 4}, &got));
    CHECK_EQ(got.version, PEER_VERSION + 2);
    CHECK_ERR(peer_hello_check(&mine, &got, true), ERR_USAGE);
    CHECK(strstr(err_reason(), "versions 1 and 3") != NULL);
}

/* Node 1 connects to node 2. `words` must appear in both nodes' errors; NULL means success. */
static void check_both(const struct peer_hello *asks, const struct peer_hello *is_asked,
                       const char *words)
{
    enum err e = words == NULL ? OK : ERR_USAGE;

    CHECK_ERR(peer_hello_check(asks, is_asked, true), e);
    CHECK(words == NULL || strstr(err_reason(), words) != NULL);
    err_crumbs_reset();
    CHECK_ERR(peer_hello_check(is_asked, asks, false), e);
    CHECK(words == NULL || strstr(err_reason(), words) != NULL);
}

TEST(nodes_are_told_why_they_do_not_go_together)
{
    struct peer_hello one = hello_of(1, 2), two = hello_of(2, PEER_ANY_NODE), other;

    check_both(&one, &two, NULL);
    other = one;
    other.wanted = PEER_ANY_NODE;
    check_both(&other, &two, NULL);
    other.cluster_id = BYTES("");
    check_both(&other, &two, NULL); /* a node that wants to join */
    other = two;
    other.cluster_id = BYTES("");
    check_both(&one, &other, "node 2 has not joined a cluster yet");
    other.cluster_id = BYTES("another");
    check_both(&one, &other, "node 2 to cluster another");
    other = two;
    other.node = 3;
    check_both(&one, &other, "node 3 answers at the address of node 2");
    other = two;
    other.node = 1;
    one.wanted = 1;
    check_both(&one, &other, "two nodes have node.id 1");
    other.directory_id = one.directory_id;
    check_both(&one, &other, "reaches itself");
    one.wanted = 2;
    other = two;
    other.quorum_term = quorum_term_after(7, 1);
    check_both(&one, &other, "rebuilt without node 1");
    one.quorum_term = quorum_term_after(9, 2);
    check_both(&one, &other, "rebuilt twice");
    one.quorum_term = other.quorum_term;
    other.features_in_use = 6;
    check_both(&one, &other, "node 1 supports feature level 5");
}
