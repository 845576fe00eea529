/* tests/unit/transport_test.c: TLS over sockets with partial reads and writes. */
#include "base/transport.h"

#include "base/mem.h"
#include "tests/harness/test.h"
#include "tests/unit/tls_pipe.h"

enum { ROUNDS_MAX = 100000, STREAM_BYTES = 1 << 20, SLICES = 5 };

struct pair {
    struct tls_pipe pipe;
    struct transport ends[2]; /* the client, the server */
};

static const char *const localhost[] = {"CN", "localhost", NULL};

/* Both ends have the same certificate, and demand it from each other. Returns the first error of the handshake. */
static enum err pair_open(struct pair *p, uint64_t seed, const char *const *names, const char *host)
{
    struct tls_context *contexts[2];
    enum err results[2] = {ERR_AGAIN, ERR_AGAIN};
    struct buf pem;

    buf_init(&pem, TLS_STORE_BYTES_MAX);
    tls_pipe_identity(names, &pem);
    tls_pipe_init(&p->pipe, seed);
    struct tls_settings s = {.key = buf_view(&pem),
                             .truststore_certificates = buf_view(&pem),
                             .protocols = seed % 2 == 0 ? BYTES("TLSv1.3") : BYTES("TLSv1.2"),
                             .client_auth = TLS_CLIENT_AUTH_REQUIRED};
    CHECK_OK(tls_client_new(&p->pipe.env, &s, &contexts[0]));
    CHECK_OK(tls_server_new(&p->pipe.env, &s, &contexts[1]));
    for (int i = 0; i < 2; i++) {
        transport_open(&p->pipe.env, i, &p->ends[i]);
        CHECK_OK(transport_secure(&p->ends[i], contexts[i], i == 0 ? host : NULL));
        tls_context_unref(contexts[i]);
    }
    buf_deinit(&pem);
    for (int i = 0; i < ROUNDS_MAX && (results[0] != OK || results[1] != OK); i++) {
        results[i % 2] = transport_handshake(&p->ends[i % 2]);
        if (results[i % 2] != OK && results[i % 2] != ERR_AGAIN) {
            return results[i % 2];
        }
    }
    return results[0] != OK ? results[0] : results[1];
}

static void pair_close(struct pair *p)
{
    transport_close(&p->ends[0]);
    transport_close(&p->ends[1]);
    tls_pipe_deinit(&p->pipe);
}

/* Sends the next part of `data` in slices of random sizes, one of them empty. */
static enum err send_some(struct pair *p, uint8_t *data, size_t *sent)
{
    struct env_slice slices[SLICES] = {{data, 0}};
    size_t at = *sent, taken = 0;
    int count = 1;

    for (; count < SLICES && at < STREAM_BYTES; count++) {
        size_t len = tls_pipe_draw(&p->pipe, MIN(STREAM_BYTES - at, (size_t)100000));
        slices[count] = (struct env_slice){data + at, len};
        at += len;
    }
    enum err e = count > 1 ? transport_send(&p->ends[0], slices, count, &taken)
                           : transport_flush(&p->ends[0]);
    *sent += e == OK ? taken : 0;
    return e == ERR_AGAIN ? OK : e;
}

/* The receiver reads only when a poller would wake it, or the transport says that it must. */
static enum err transfer(struct pair *p, struct arena *arena, uint64_t failing_allocation)
{
    uint8_t *data = arena_alloc(arena, STREAM_BYTES), *copy = arena_alloc(arena, STREAM_BYTES);
    size_t sent = 0, have = 0, got = 0;

    for (size_t i = 0; i < STREAM_BYTES; i++) {
        data[i] = (uint8_t)(i * 31 + i / 251);
    }
    (void)mem_fail_nth(failing_allocation);
    for (int i = 0; i < ROUNDS_MAX && have < STREAM_BYTES; i++) {
        TRY(send_some(p, data, &sent));
        if (p->pipe.to[1].len > 0 || transport_has_buffered(&p->ends[1])) {
            size_t len = tls_pipe_draw(&p->pipe, MIN(STREAM_BYTES - have, (size_t)70000));
            enum err e = transport_receive(&p->ends[1], copy + have, len, &got);

            TRY(e == ERR_AGAIN ? OK : e);
            have += e == OK ? got : 0;
            CHECK(memcmp(data + have - got, copy + have - got, got) == 0);
        }
    }
    CHECK_EQ(have, STREAM_BYTES);
    CHECK(!transport_has_unsent(&p->ends[0]) && !transport_has_buffered(&p->ends[1]));
    return OK;
}

TEST(tls_delivers_every_byte_however_the_socket_splits_them)
{
    for (uint64_t seed = 0; seed < 8; seed++) {
        struct pair p;

        CHECK_OK(pair_open(&p, seed, localhost, "localhost"));
        CHECK_OK(transfer(&p, arena, 0));
        pair_close(&p);
    }
}

TEST(tls_reports_a_failed_allocation_instead_of_losing_bytes)
{
    for (uint64_t nth = 1; nth <= 6; nth++) {
        struct pair p;

        CHECK_OK(pair_open(&p, nth, localhost, "localhost"));
        CHECK_ERR(transfer(&p, arena, nth), ERR_NOMEM);
        pair_close(&p);
    }
}

static enum err receive_until_error(struct transport *t, size_t *total)
{
    uint8_t bytes[16];
    enum err e = OK;
    size_t got;

    for (int i = 0; i < ROUNDS_MAX && (e == OK || e == ERR_AGAIN); i++) {
        e = transport_receive(t, bytes, sizeof(bytes), &got);
        *total += e == OK ? got : 0;
    }
    return e;
}

TEST(tls_delivers_what_came_before_the_end_and_nothing_that_was_changed)
{
    for (int changed = 0; changed < 2; changed++) {
        char text[] = "hello";
        struct pair p;
        size_t sent, total = 0;

        CHECK_OK(pair_open(&p, 0, localhost, "localhost"));
        CHECK_OK(transport_send(&p.ends[0], &(struct env_slice){text, sizeof(text)}, 1, &sent));
        for (int i = 0; i < ROUNDS_MAX && transport_flush(&p.ends[0]) != OK; i++) {
        }
        p.pipe.to[1].at[p.pipe.to[1].len - 1] ^= (uint8_t)changed;
        p.pipe.closed[0] = true;
        CHECK_ERR(receive_until_error(&p.ends[1], &total), changed ? ERR_MALFORMED : ERR_CLOSED);
        CHECK_EQ(total, changed ? 0 : sizeof(text));
        pair_close(&p);
    }
}

TEST(a_tls_client_verifies_the_name_or_address_of_the_server)
{
    static const char *const hosts[] = {"elsewhere", "127.0.0.1", "::1", "x.localhost"};

    for (size_t i = 0; i < COUNT_OF(hosts); i++) {
        struct pair p;

        CHECK_ERR(pair_open(&p, i, localhost, hosts[i]), ERR_USAGE);
        CHECK(strstr(err_reason(), "mismatch") != NULL);
        pair_close(&p);
    }
}

TEST(a_tls_subject_is_printed_as_java_prints_it)
{
    static const char *const names[] = {"DC",           "org",  "O",    " a,b=c#\\ ", "OU",
                                        "z\xc3\xbc",    "+UID", "long", "CN",         "localhost",
                                        "serialNumber", "12",   NULL};
    struct pair p;
    struct buf subject;

    buf_init(&subject, TLS_NAME_BYTES);
    CHECK_OK(pair_open(&p, 0, names, "localhost"));
    CHECK_OK(transport_peer_subject(&p.ends[1], &subject));
    CHECK_BYTES_EQ(buf_view(&subject), BYTES("2.5.4.5=#13023132,CN=localhost,OU=z\xc3\xbc+UID=long,"
                                             "O=\\ a\\,b\\=c\\#\\\\\\ ,DC=org"));
    buf_deinit(&subject);
    pair_close(&p);
}
