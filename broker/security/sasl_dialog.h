/* broker/security/sasl_dialog.h: runs the client side of a SASL login over a transport, without waiting for the socket. */
#pragma once

#include "base/transport.h"
#include "protocol/sasl/sasl_client.h"

struct sasl_dialog {
    struct sasl_client *client;
    struct bytes unsent; /* the unsent rest of the current request */
    bool awaits_response;
    struct buf response; /* including its size prefix */
};

/* The credentials must outlive the dialog. ERR_NOMEM. */
enum err sasl_dialog_init(struct sasl_dialog *d, struct env *env,
                          const struct sasl_credentials *credentials, const char *host);
/* Safe on a zeroed dialog. */
void sasl_dialog_deinit(struct sasl_dialog *d);

/* May block. OK: logged in. ERR_AGAIN: call again when the socket is ready for *waits_for. Otherwise an error of the transport or of
 * sasl_client_step(). */
enum err sasl_dialog_step(struct sasl_dialog *d, struct transport *t, enum env_interest *waits_for);
