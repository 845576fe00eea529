/* tests/sim/everything/logins.c: clients and nodes log in with SASL, and the authorizer is on.
 *
 * Clients use PLAIN, because they reconnect often and SCRAM costs milliseconds. Each of the first four nodes has a user of its own, with PLAIN or
 * SCRAM. Nodes are super users, or get ClusterAction from an ACL once the cluster exists.
 */
#include "tests/sim/everything/acls.h"
#include "tests/sim/everything/replicas.h"
#include "tests/sim/kafka_link.h"

#define LISTENER         "listener.name.sasl_plaintext."
#define USER(name)       " user_" name "=\"" KAFKA_LINK_PASSWORD "\""
#define CREDENTIALS      " required username=\"node%d\" password=\"" KAFKA_LINK_PASSWORD "\""
#define SCRAM_USER(name) "SCRAM-SHA-256=[name=" name ",password=" KAFKA_LINK_PASSWORD "]"

enum { NODE_USERS = 4 }; /* further nodes share these users */

struct logins {
    bool uses_scram, uses_acls;
    bool is_formed; /* the settings that only a new cluster needs are gone */
};

static void draw(struct world *w, void *state)
{
    struct logins *l = state;

    l->uses_scram = world_option(w, "node_scram", 15);
    l->uses_acls = world_option(w, "node_acls", 40);
    world_setting(w, "authorizer.class.name",
                  "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    world_setting(w, "sasl.enabled.mechanisms", l->uses_scram ? "PLAIN,SCRAM-SHA-256" : "PLAIN");
    world_setting(w, "sasl.mechanism.inter.broker.protocol",
                  l->uses_scram ? "SCRAM-SHA-256" : "PLAIN");
    world_setting(w, "weir.audit.enable", world_option(w, "audit", 40) ? "true" : "false");
}

static void starting(struct world *w, void *state, int broker)
{
    const struct logins *l = state;
    struct cluster_stage *s = &w->cluster;

    cluster_stage_configure(s, broker, "listeners",
                            world_text(w, "SASL_PLAINTEXT://%s:%d", s->voters[broker].at.host,
                                       s->voters[broker].at.port));
    cluster_stage_configure(
        s, broker, LISTENER "plain.sasl.jaas.config",
        world_text(w,
                   "org.apache.kafka.common.security.plain.PlainLoginModule" CREDENTIALS USER(
                       WORLD_ADMIN) USER(WORLD_APP) USER("owner") USER("eve") USER("node0")
                       USER("node1") USER("node2") USER("node3") ";",
                   broker % NODE_USERS));
    cluster_stage_configure(s, broker, "super.users",
                            l->is_formed && l->uses_acls
                                ? "User:" WORLD_ADMIN
                                : "User:" WORLD_ADMIN
                                  ";User:node0;User:node1;User:node2;User:node3");
    if (l->uses_scram) {
        cluster_stage_configure(
            s, broker, LISTENER "scram-sha-256.sasl.jaas.config",
            world_text(w, "org.apache.kafka.common.security.scram.ScramLoginModule" CREDENTIALS ";",
                       broker % NODE_USERS));
        cluster_stage_configure(s, broker, "weir.sasl.scram.initial.users",
                                l->is_formed
                                    ? ""
                                    : SCRAM_USER("node0") "," SCRAM_USER("node1") "," SCRAM_USER(
                                          "node2") "," SCRAM_USER("node3"));
    }
}

static void set_up(struct world *w, void *state)
{
    struct logins *l = state;

    acl_set(w, &(struct acl){WORLD_APP, ACL_ALLOW, ACL_ALL, ACL_TOPIC, "*"}, true);
    acl_set(w, &(struct acl){WORLD_APP, ACL_ALLOW, ACL_ALL, ACL_GROUP, "*"}, true);
    acl_set(w, &(struct acl){WORLD_APP, ACL_ALLOW, ACL_ALL, ACL_TRANSACTIONAL_ID, "*"}, true);
    for (int i = 0; l->uses_acls && i < MIN(w->cluster.count, (int)NODE_USERS); i++) {
        acl_set(w,
                &(struct acl){world_text(w, "node%d", i), ACL_ALLOW, ACL_CLUSTER_ACTION,
                              ACL_CLUSTER, "kafka-cluster"},
                true);
    }
    l->is_formed = true;
    for (int i = 0; l->uses_acls && i < w->cluster.count; i++) {
        world_restart(w, i, 0);
        replicas_await_ready(w);
    }
}

const struct part logins_part = {
    .state_bytes = sizeof(struct logins), .draw = draw, .starting = starting, .set_up = set_up};
