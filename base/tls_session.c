/* base/tls_session.c: one TLS connection, with OpenSSL reading and writing through env.
 *
 * STAGING  OpenSSL handles one record of 16 KiB at a time, and a system call for each would cost as much as the encryption. So
 *          records pass through a buffer, and a system call moves up to STAGE_BYTES, which still fits the CPU's cache. OpenSSL's
 *          own read-ahead is not used: it moves the rest of its buffer to the front before every record.
 * MEMORY   A buffer is freed as soon as it is empty, so an idle connection holds none.
 * BOUNDS   A call reads the socket READS_PER_CALL times and encrypts SEND_BYTES_PER_CALL at most, whatever the peer sends.
 */
#include "base/tls_internal.h"

#include "base/mem.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

enum {
    RECORD_BYTES = 16 << 10,
    RECORD_OVERHEAD_BYTES = 128,
    STAGE_BYTES = TRANSPORT_UNSENT_BYTES,
    STAGE_BYTES_MAX = 4 * STAGE_BYTES,
    JOINED_BYTES = 8 << 10,
    READS_PER_CALL = 16,
    SEND_BYTES_PER_CALL = 2 << 20,
    MS_PER_S = 1000,
};

struct stage {
    struct buf bytes;
    size_t from; /* bytes before this have been consumed */
};

struct tls_session {
    SSL *ssl;
    struct tls_context *context;
    uint32_t checked_generation; /* for tls_peer_is_revoked() */
    BIO_METHOD *method;
    struct env *env;
    int socket;
    enum err failed;    /* the session's error; once set, it is never cleared */
    const char *reason; /* static text for `failed` */
    bool input_ended;   /* the peer has closed its side, and may still receive */

    struct stage input;  /* encrypted bytes that OpenSSL has not taken */
    struct stage output; /* encrypted bytes that the socket has not taken */

    /* These two are valid only during a call. */
    size_t read_bytes; /* bytes per socket read; 0: unbuffered, only what OpenSSL requests */
    int reads_left;
};

static size_t stage_len(const struct stage *s)
{
    return s->bytes.len - s->from;
}

static void stage_release(struct stage *s)
{
    if (stage_len(s) == 0) {
        buf_deinit(&s->bytes);
        buf_init(&s->bytes, STAGE_BYTES_MAX);
        s->from = 0;
    }
}

static void set_failed(struct tls_session *s, enum err e, const char *reason)
{
    if (s->failed == OK) {
        s->failed = e;
        s->reason = reason;
    }
}

static void socket_failed(struct tls_session *s, enum err e)
{
    set_failed(s, e, e == ERR_CLOSED ? "the peer closed the connection" : err_text(e));
}

/* Returns true if the session will receive no more data. */
static bool is_over(const struct tls_session *s)
{
    return s->failed != OK || s->input_ended;
}

static enum err failure(const struct tls_session *s)
{
    if (s->failed == OK) {
        ASSERT(s->input_ended);
        return fail(ERR_CLOSED, "the peer closed the connection");
    }
    return fail(s->failed, "%s%s", s->failed == ERR_CLOSED ? "" : "TLS: ", s->reason);
}

/* ---- OpenSSL's view of the socket ---- */

/* Returns false if no data is available now, or if the session has failed. */
static bool read_socket(struct tls_session *s, uint8_t *to, size_t len, size_t *got)
{
    enum err e = s->reads_left > 0 ? env_receive(s->env, s->socket, to, len, got) : ERR_AGAIN;

    if (e == ERR_CLOSED) {
        s->input_ended = true;
    } else if (e != OK && e != ERR_AGAIN) {
        socket_failed(s, e);
    }
    /* After a short read the socket is empty, so do not read it again in this call. */
    s->reads_left = e == OK && *got == len ? s->reads_left - 1 : 0;
    return e == OK;
}

static bool fill_input(struct tls_session *s)
{
    struct buf *b = &s->input.bytes;

    b->len = s->input.from = 0;
    if (s->reads_left > 0 && buf_reserve(b, s->read_bytes) != OK) {
        set_failed(s, ERR_NOMEM, "out of memory for encrypted input");
        return false;
    }
    return read_socket(s, b->at, s->read_bytes, &b->len);
}

static int bio_read(BIO *bio, char *to, size_t len, size_t *got)
{
    struct tls_session *s = BIO_get_data(bio);
    bool has_input = stage_len(&s->input) > 0;

    BIO_clear_retry_flags(bio);
    if (!has_input && s->read_bytes == 0) {
        has_input = read_socket(s, (uint8_t *)to, len, got);
    } else if (has_input || (has_input = fill_input(s))) {
        *got = MIN(len, stage_len(&s->input));
        memcpy(to, s->input.bytes.at + s->input.from, *got);
        s->input.from += *got;
    }
    if (!has_input) {
        BIO_set_retry_read(bio);
    }
    return has_input;
}

/* Returns true if all buffered output was written to the socket. */
static bool write_socket(struct tls_session *s)
{
    struct stage *out = &s->output;
    size_t sent = 0;

    if (stage_len(out) == 0) {
        return true;
    }
    struct env_slice slice = {out->bytes.at + out->from, stage_len(out)};
    enum err e = env_send(s->env, s->socket, &slice, 1, &sent);
    if (e != OK && e != ERR_AGAIN) {
        socket_failed(s, e);
    }
    out->from += e == OK ? sent : 0;
    if (stage_len(out) > 0) {
        return false;
    }
    out->bytes.len = out->from = 0;
    return true;
}

/* Always accepts all bytes, so that OpenSSL never has to repeat a write. */
static int bio_write(BIO *bio, const char *from, size_t len, size_t *written)
{
    struct tls_session *s = BIO_get_data(bio);

    if (buf_add(&s->output.bytes, (struct bytes){(const uint8_t *)from, len}) != OK) {
        set_failed(s, ERR_NOMEM, "out of memory for encrypted output");
    }
    *written = len;
    return 1;
}

static long bio_control(BIO *bio, int command, long number, void *pointer)
{
    (void)bio;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

/* ---- errors ---- */

/* Looking at OpenSSL's error queue is much cheaper than clearing it, and it is nearly always empty. */
static void clear_old_errors(void)
{
    if (ERR_peek_error() != 0) {
        ERR_clear_error();
    }
}

static bool is_disagreement(int reason)
{
    return reason >= SSL_AD_REASON_OFFSET /* an alert from the peer */ ||
           reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE || reason == SSL_R_NO_SHARED_CIPHER ||
           reason == SSL_R_UNSUPPORTED_PROTOCOL;
}

/* Records the error of a failed OpenSSL call. Does nothing if the call only needs more input. */
static void call_stopped(struct tls_session *s, int result)
{
    int error = SSL_get_error(s->ssl, result);
    int reason = ERR_GET_REASON(ERR_peek_error());

    if (error == SSL_ERROR_WANT_READ) {
        return;
    }
    const char *text = tls_library_reason();
    if (error == SSL_ERROR_ZERO_RETURN) {
        s->input_ended = true;
    } else if (reason == SSL_R_CERTIFICATE_VERIFY_FAILED) {
        set_failed(s, ERR_USAGE, tls_verify_reason(SSL_get_verify_result(s->ssl)));
    } else if (reason == SSL_R_WRONG_VERSION_NUMBER || reason == SSL_R_HTTP_REQUEST) {
        set_failed(s, ERR_MALFORMED, "the peer does not use TLS; check its security.protocol");
    } else {
        set_failed(s, is_disagreement(reason) ? ERR_USAGE : ERR_MALFORMED, text);
    }
}

static void check_revocation(struct tls_session *s)
{
    if (SSL_is_init_finished(s->ssl) &&
        tls_peer_is_revoked(s->context, s->ssl, &s->checked_generation)) {
        set_failed(s, ERR_USAGE, "the peer's certificate has been revoked");
    }
}

/* ---- opening and closing ---- */

static bool expect_host(SSL *ssl, const char *host, bool any_name)
{
    X509_VERIFY_PARAM *verify = SSL_get0_param(ssl);
    ASN1_OCTET_STRING *address = a2i_IPADDRESS(host);
    bool is_address = address != NULL;

    ASN1_OCTET_STRING_free(address);
    if (is_address) {
        return any_name || X509_VERIFY_PARAM_set1_ip_asc(verify, host) == 1;
    }
    X509_VERIFY_PARAM_set_hostflags(verify, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    /* Reject an empty host name: OpenSSL would skip the host name check. */
    return host[0] != 0 && SSL_set_tlsext_host_name(ssl, (char *)(uintptr_t)host) == 1 &&
           (any_name || X509_VERIFY_PARAM_set1_host(verify, host, 0) == 1);
}

static bool attach(struct tls_session *s, struct tls_context *context)
{
    s->context = tls_context_ref(context);
    s->checked_generation = context->generation;
    s->ssl = SSL_new(context->native);
    s->method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "env");
    if (s->ssl == NULL || s->method == NULL) {
        return false;
    }
    (void)BIO_meth_set_read_ex(s->method, bio_read);
    (void)BIO_meth_set_write_ex(s->method, bio_write);
    (void)BIO_meth_set_ctrl(s->method, bio_control);
    BIO *bio = BIO_new(s->method);
    if (bio == NULL) {
        return false;
    }
    BIO_set_data(bio, s);
    BIO_set_init(bio, 1);
    SSL_set_bio(s->ssl, bio, bio);
    X509_VERIFY_PARAM_set_time(SSL_get0_param(s->ssl), (time_t)(env_wall_ms(s->env) / MS_PER_S));
    return true;
}

static void session_free(struct tls_session *s)
{
    SSL_free(s->ssl);
    tls_context_unref(s->context);
    BIO_meth_free(s->method);
    buf_deinit(&s->input.bytes);
    buf_deinit(&s->output.bytes);
    mem_free(s);
    ERR_clear_error();
}

enum err tls_session_new(const struct transport *t, struct tls_context *context, const char *host,
                         struct tls_session **out)
{
    struct tls_session *s = mem_zalloc(1, sizeof(*s));

    if (s == NULL) {
        return fail(ERR_NOMEM, "out of memory for a TLS connection");
    }
    s->env = t->env;
    s->socket = t->socket;
    buf_init(&s->input.bytes, STAGE_BYTES_MAX);
    buf_init(&s->output.bytes, STAGE_BYTES_MAX);
    if (!attach(s, context)) {
        session_free(s);
        return fail(ERR_NOMEM, "out of memory for a TLS connection");
    }
    if (host != NULL && !expect_host(s->ssl, host, context->any_host_name)) {
        session_free(s);
        return fail(ERR_USAGE, "'%s' is not a valid host name for TLS", host);
    }
    if (host == NULL) {
        SSL_set_accept_state(s->ssl);
    } else {
        SSL_set_connect_state(s->ssl);
    }
    *out = s;
    return OK;
}

void tls_session_close(struct tls_session *s)
{
    if (s->failed == OK && SSL_is_init_finished(s->ssl)) {
        s->reads_left = 0;
        (void)SSL_shutdown(s->ssl);
        (void)write_socket(s);
    }
    session_free(s);
}

enum err tls_session_flush(struct tls_session *s)
{
    /* Write even after a failure: the output may be the TLS alert that explains it to the peer. */
    bool is_sent = write_socket(s);

    stage_release(&s->output);
    return s->failed != OK ? failure(s) : is_sent ? OK : ERR_AGAIN;
}

enum err tls_session_handshake(struct tls_session *s)
{
    int result = 1;

    if (s->failed == OK && !SSL_is_init_finished(s->ssl)) {
        ERR_clear_error();
        s->reads_left = READS_PER_CALL;
        result = SSL_do_handshake(s->ssl);
    }
    if (result != 1) {
        call_stopped(s, result);
    }
    if (s->failed != OK) {
        /* Closing a socket with unread input resets the connection, and the peer may then miss the alert. */
        s->reads_left = 1;
        s->read_bytes = RECORD_BYTES;
        (void)fill_input(s);
    }
    enum err e = tls_session_flush(s);
    return is_over(s) ? failure(s) : result == 1 ? e : ERR_AGAIN;
}

enum err tls_session_subject(const struct tls_session *s, struct buf *out)
{
    const X509 *certificate = SSL_get0_peer_certificate(s->ssl);

    if (certificate == NULL || SSL_get_verify_result(s->ssl) != X509_V_OK) {
        return ERR_NOT_FOUND;
    }
    return tls_subject(certificate, out);
}

/* ---- receiving ---- */

enum err tls_session_receive(struct tls_session *s, uint8_t *to, size_t len, size_t *got)
{
    size_t have = 0, part;

    ASSERT(len > 0);
    check_revocation(s);
    clear_old_errors();
    s->reads_left = READS_PER_CALL;
    while (have < len && !is_over(s)) {
        /* Read only slightly more than the caller wants, so that little stays in the buffer. */
        s->read_bytes = MIN(len - have + RECORD_OVERHEAD_BYTES, (size_t)STAGE_BYTES);
        s->read_bytes = MAX(s->read_bytes, (size_t)RECORD_BYTES);
        if (SSL_read_ex(s->ssl, to + have, len - have, &part) != 1) {
            call_stopped(s, 0);
            break;
        }
        have += part;
        if (s->reads_left == 0 && !tls_session_has_buffered(s)) {
            break;
        }
    }
    stage_release(&s->input);
    *got = have;
    return have > 0 ? OK : is_over(s) ? failure(s) : ERR_AGAIN;
}

bool tls_session_has_buffered(const struct tls_session *s)
{
    return stage_len(&s->input) > 0 || is_over(s) || SSL_pending(s->ssl) > 0;
}

/* ---- sending ---- */

struct slice_reader {
    const struct env_slice *at, *end;
    size_t from; /* position in the current slice */
};

/* The content of the next record. Small slices are copied together into `joined`, so that they share a record. */
static struct bytes next_record(struct slice_reader *r, uint8_t joined[JOINED_BYTES])
{
    size_t len = 0;

    while (r->at < r->end && len < JOINED_BYTES) {
        struct bytes rest = bytes_slice((struct bytes){r->at->at, r->at->len}, r->from, SIZE_MAX);
        bool is_alone = len == 0 && (rest.len >= JOINED_BYTES || r->at + 1 == r->end);
        struct bytes part = bytes_slice(rest, 0, is_alone ? RECORD_BYTES : JOINED_BYTES - len);

        r->from += part.len;
        if (part.len == rest.len) {
            r->at++;
            r->from = 0;
        }
        if (is_alone) {
            return part;
        }
        if (part.len > 0) {
            memcpy(joined + len, part.at, part.len);
        }
        len += part.len;
    }
    return (struct bytes){joined, len};
}

static enum err reserve_output(struct tls_session *s, const struct env_slice *slices, int count)
{
    size_t bytes = RECORD_OVERHEAD_BYTES;

    for (int i = 0; i < count; i++) {
        bytes += slices[i].len;
    }
    return buf_reserve(&s->output.bytes, MIN(bytes, (size_t)STAGE_BYTES));
}

enum err tls_session_send(struct tls_session *s, const struct env_slice *slices, int count,
                          size_t *sent)
{
    uint8_t joined[JOINED_BYTES];
    struct slice_reader reader = {slices, slices + count, 0};
    struct bytes record;
    bool has_room = true;
    size_t written;

    check_revocation(s);
    TRY(tls_session_flush(s));
    TRY(reserve_output(s, slices, count));
    clear_old_errors();
    s->reads_left = 0;
    *sent = 0;
    while (has_room && *sent < SEND_BYTES_PER_CALL && s->failed == OK &&
           (record = next_record(&reader, joined)).len > 0) {
        if (SSL_write_ex(s->ssl, record.at, record.len, &written) != 1) {
            set_failed(s, ERR_MALFORMED, tls_library_reason());
        }
        *sent += record.len;
        if (s->output.bytes.len + RECORD_BYTES + RECORD_OVERHEAD_BYTES > STAGE_BYTES) {
            has_room = write_socket(s);
        }
    }
    if (has_room) {
        (void)write_socket(s);
    }
    stage_release(&s->output);
    return s->failed != OK ? failure(s) : OK;
}

bool tls_session_has_unsent(const struct tls_session *s)
{
    return stage_len(&s->output) > 0;
}
