/* broker/cluster/core_state.h: the state that this folder keeps in each core, as c->cluster.
 *
 * struct core embeds it, so this header may include nothing above broker/core. Each pointer to a module's state is NULL until needed.
 */
#pragma once

#include "broker/core/mailbox.h"

struct core_cluster {
    struct message knock; /* tells core 0 that a peer wants to connect; first_peer.c */
    bool knocking;        /* `knock` is in use */

    /* Only core 0 uses the remaining fields. */
    struct first_peer *first_peer;           /* first_peer.c */
    struct formation *formation;             /* formation.h; NULL once the cluster has formed */
    struct formation_state *formation_state; /* formation_answer.c */
    struct rejoin *rejoin;                   /* rejoin.c */
    struct identity_record *identity_record; /* identity_record.c */
    struct metadata_watch *metadata_watch;   /* metadata_watch.c */
};
