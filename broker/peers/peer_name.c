/* broker/peers/peer_name.c: resolves the host names of other nodes.
 *
 * THREADS  A lookup may take seconds and a core must not block, so it runs on a helper thread. It is repeated for each control
 *          connection, because a node that restarts elsewhere keeps its name but not its address.
 * OUTAGE   Only the first connection waits for its lookup. Later ones dial the last good address meanwhile, and a lookup that fails
 *          closes nothing (peer_dial.c). Several run at once, so a slow one does not delay the others.
 * OWNER    Each core creates its own lane at its first lookup. A peer_node is not freed until its lookup has returned.
 */
#include "base/env.h"
#include "broker/peers/peers_internal.h"

#include <stdio.h>

enum { LOOKUPS_AT_ONCE = 8 };

bool peer_is_name(const char *host)
{
    return strchr(host, ':') == NULL && host[strspn(host, "0123456789.")] != '\0';
}

static void look_up(struct env_job *job)
{
    struct peer_naming *n = CONTAINER_OF(job, struct peer_naming, job.job);

    n->err = env_resolve(n->env, n->host, &n->found);
    (void)snprintf(n->why, sizeof(n->why), "%s", n->err == OK ? "" : err_reason());
}

static void looked_up(struct core *c, struct core_job *job)
{
    struct peer_naming *naming = CONTAINER_OF(job, struct peer_naming, job);

    ASSERT_ON_CORE(c);
    naming->busy = false;
    peer_node_named(CONTAINER_OF(naming, struct peer_node, naming));
}

enum err peer_name_look_up(struct peer_node *n)
{
    struct peers *p = n->peers;
    struct peer_naming *naming = &n->naming;

    ASSERT(!naming->busy);
    if (p->names == NULL) {
        TRY(env_lane_new(p->core->env, "names", LOOKUPS_AT_ONCE, &p->names));
    }
    naming->job =
        (struct core_job){.job = {.run = look_up, .home = p->core->poller}, .done = looked_up};
    naming->env = p->core->env;
    naming->busy = true;
    memcpy(naming->host, n->at.host, sizeof(naming->host));
    env_job_submit(p->core->env, p->names, &naming->job.job);
    return OK;
}

void peer_names_free(struct peers *p)
{
    if (p->names != NULL) {
        env_lane_free(p->core->env, p->names);
        core_jobs_drop(p->core);
        p->names = NULL;
    }
}
