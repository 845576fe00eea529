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

/* Initializes the dialog. The credentials must outlive it. May return ERR_NOMEM. */
enum err sasl_dialog_init(struct sasl_dialog *d, struct env *env,
                          const struct sasl_credentials *credentials, const char *host);
/* Safe on a zeroed dialog. */
void sasl_dialog_deinit(struct sasl_dialog *d);

/* Advances the login, and may block. Returns OK when the login has succeeded. Returns ERR_AGAIN if it must be called again when the
 * socket is ready for *waits_for. Any other error comes from the transport or from sasl_client_step(). */
enum err sasl_dialog_step(struct sasl_dialog *d, struct transport *t, enum env_interest *waits_for);
