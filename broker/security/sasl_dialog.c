/* broker/security/sasl_dialog.c: sends the frames of protocol/sasl/sasl_client.h, and collects the responses.
 *
 * No byte beyond a response is read, so whatever follows the login stays in the transport.
 */
#include "broker/security/sasl_dialog.h"

#include "protocol/wire.h"

enum { SIZE_BYTES = 4 };

enum err sasl_dialog_init(struct sasl_dialog *d, struct env *env,
                          const struct sasl_credentials *credentials, const char *host)
{
    *d = (struct sasl_dialog){0};
    buf_init(&d->response, SIZE_BYTES + SASL_RESPONSE_BYTES_MAX);
    return sasl_client_new(env, credentials, bytes_of(host), &d->client);
}

void sasl_dialog_deinit(struct sasl_dialog *d)
{
    sasl_client_free(d->client);
    buf_deinit(&d->response);
    *d = (struct sasl_dialog){0};
}

static enum err send_request(struct sasl_dialog *d, struct transport *t)
{
    size_t sent;

    while (d->unsent.len > 0) {
        struct env_slice slice = {(void *)(uintptr_t)d->unsent.at, d->unsent.len};

        TRY(transport_send(t, &slice, 1, &sent));
        d->unsent = bytes_slice(d->unsent, sent, d->unsent.len);
    }
    return transport_flush(t);
}

static enum err receive_until(struct buf *b, struct transport *t, size_t len)
{
    size_t got;

    if (len > b->max) {
        return fail(ERR_MALFORMED, "the response is not that of a SASL listener");
    }
    while (b->len < len) {
        TRY(buf_reserve(b, len - b->len));
        TRY(transport_receive(t, b->at + b->len, len - b->len, &got));
        b->len += got;
    }
    return OK;
}

enum err sasl_dialog_step(struct sasl_dialog *d, struct transport *t, enum env_interest *waits_for)
{
    do {
        struct bytes response = BYTES_NULL;

        if (d->awaits_response) {
            *waits_for = ENV_WRITABLE;
            TRY(send_request(d, t));
            *waits_for = ENV_READABLE;
            TRY(receive_until(&d->response, t, SIZE_BYTES));
            TRY(receive_until(&d->response, t, SIZE_BYTES + (size_t)wire_load_u32(d->response.at)));
            response = bytes_slice(buf_view(&d->response), SIZE_BYTES, d->response.len);
        }
        TRY(sasl_client_step(d->client, response, &d->unsent));
        buf_reset(&d->response);
        d->awaits_response = d->unsent.at != NULL;
    } while (d->awaits_response);
    return OK;
}
