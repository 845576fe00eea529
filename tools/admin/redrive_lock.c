/* tools/admin/redrive_lock.c: joins the group, and then lists its members.
 *
 * If two runs do that at the same time, at least one of them sees the other, and leaves the group again.
 */
#include "tools/admin/redrive_lock.h"

#include "protocol/redrive_member.h"
#include "schema/share_group_describe.h"
#include "schema/share_group_heartbeat.h"
#include "tools/client/group_session.h"

enum {
    EPOCH_JOIN = 0,
    EPOCH_LEAVE = -1,
    PAUSE_MS = 500,
    WAIT_TIMEOUTS = 6, /* with the defaults, this outlasts the session of a killed run */
};

static enum kafka_error error_of(const struct client_call *call)
{
    if (call->api == API_SHARE_GROUP_HEARTBEAT) {
        return ((const struct share_group_heartbeat_response *)call->response)->error_code;
    }
    const struct share_group_describe_response *rs = call->response;

    return rs->groups.len == 1 ? rs->groups.at[0].error_code : KAFKA_UNKNOWN_SERVER_ERROR;
}

static enum err call_coordinator(const struct redrive_lock *l, struct client_call call)
{
    struct cli *c = l->cli;
    struct client_retry retry = {0};
    enum kafka_error error;
    enum err e;

    do {
        TRY(group_coordinator(c->client, c->arena, l->letters->redrive_group, &call.broker));
        e = client_do(c->client, &call, c->arena);
        error = e == OK ? error_of(&call) : KAFKA_NONE;
    } while ((e == ERR_CLOSED || (error != KAFKA_NONE && kafka_error_info(error)->retriable)) &&
             client_retry(c->client, &retry));
    return error == KAFKA_NONE
               ? e
               : client_refused(c->client, cli_cstr(c->arena, l->letters->redrive_group), error,
                                BYTES_NULL);
}

static enum err heartbeat(struct redrive_lock *l, int32_t epoch)
{
    const uint64_t sent_us = env_now_us(l->cli->env);
    struct bytes topic = l->letters->topic.name;
    const struct share_group_heartbeat_request rq = {.group_id = l->letters->redrive_group,
                                                     .member_id = l->member,
                                                     .member_epoch = epoch,
                                                     .subscribed_topic_names = {&topic, 1}};
    struct share_group_heartbeat_response rs;

    TRY(call_coordinator(
        l,
        (struct client_call){.api = API_SHARE_GROUP_HEARTBEAT, .request = &rq, .response = &rs}));
    l->epoch = MAX(rs.member_epoch, 0);
    l->renew_at_us = sent_us + (uint64_t)MAX(rs.heartbeat_interval_ms, 0) * US_PER_MS;
    return OK;
}

/* Leaves *host null if the lock was taken. Otherwise *host is the host of a conflicting run. */
static enum err try_lock(struct redrive_lock *l, bool is_exclusive, struct bytes *host)
{
    const struct bytes conflicting =
        bytes_of(is_exclusive ? REDRIVE_MEMBER_PREFIX : REDRIVE_MEMBER_EXCLUSIVE);
    struct bytes group = l->letters->redrive_group;
    const struct share_group_describe_request rq = {.group_ids = {&group, 1}};
    struct share_group_describe_response rs;

    TRY(heartbeat(l, EPOCH_JOIN));
    TRY(call_coordinator(
        l, (struct client_call){.api = API_SHARE_GROUP_DESCRIBE, .request = &rq, .response = &rs}));
    for (int32_t i = 0; i < rs.groups.at[0].members.len; i++) {
        const struct share_group_describe_response_member *m = &rs.groups.at[0].members.at[i];

        if (bytes_starts_with(m->member_id, conflicting) && !bytes_equal(m->member_id, l->member)) {
            *host = m->client_host.len > 0 ? m->client_host : BYTES("an unknown host");
            return heartbeat(l, EPOCH_LEAVE);
        }
    }
    return OK;
}

int redrive_lock_take(struct redrive_lock *l, enum redrive_lock_state wanted)
{
    struct cli *c = l->cli;
    const bool is_exclusive = wanted == REDRIVE_EXCLUSIVE;
    const int64_t wait_ms =
        client_timeout_ms(c->client) * (c->embedding == NULL ? WAIT_TIMEOUTS : 1);
    const uint64_t until_us = env_now_us(c->env) + (uint64_t)wait_ms * US_PER_MS;

    ASSERT(l->state < wanted && wanted <= REDRIVE_EXCLUSIVE);
    redrive_lock_release(l);
    l->state = REDRIVE_LOCK_LOST;
    l->member = arena_format(c->arena, "%s%016" PRIx64,
                             is_exclusive ? REDRIVE_MEMBER_EXCLUSIVE : REDRIVE_MEMBER_SHARED,
                             env_random(c->env));
    for (bool is_first = true;; is_first = false) {
        struct bytes host = BYTES_NULL;

        CLI_TRY(cli_check(c, try_lock(l, is_exclusive, &host), "redrive"));
        if (host.at == NULL) {
            l->state = wanted;
            return CLI_OK;
        }
        if (env_now_us(c->env) >= until_us || dead_letters_must_stop(c)) {
            return cli_fail(c, CLI_REFUSED,
                            "another redrive of %.*s runs on %.*s, and together the two could send "
                            "a job twice\n"
                            "  try again when it has ended, or raise --timeout",
                            BYTES_ARG(l->letters->group), BYTES_ARG(host));
        }
        if (is_first) {
            cli_note(
                c, "waiting for another redrive; a killed one counts until its session times out");
        }
        (void)client_wait(c->client, PAUSE_MS + (int64_t)(env_random(c->env) % PAUSE_MS));
    }
}

int redrive_lock_renew(struct redrive_lock *l)
{
    ASSERT(l->state != REDRIVE_LOCK_LOST);
    if (l->state == REDRIVE_UNLOCKED || env_now_us(l->cli->env) < l->renew_at_us) {
        return CLI_OK;
    }
    enum err e = heartbeat(l, l->epoch);

    if (e != OK) {
        redrive_lock_abandon(l);
    }
    return cli_check(l->cli, e, "the redrive has lost its session, so run it again for the rest");
}

void redrive_lock_abandon(struct redrive_lock *l)
{
    l->state = REDRIVE_LOCK_LOST;
    l->epoch = 0;
}

void redrive_lock_release(struct redrive_lock *l)
{
    if (l->epoch > 0) {
        (void)heartbeat(l, EPOCH_LEAVE); /* otherwise the session times out */
    }
    l->state = REDRIVE_UNLOCKED;
}
