/* broker/security/audit.c: records audit events.
 *
 * WHY      Callers on any core report an event in one call, without knowing where it goes.
 */
#include "broker/security/audit.h"

#include "base/log.h"

void audit_record(struct core *c, const struct audit_event *event)
{
    static const char *const names[] = {"login", "login_failed", "denied"};

    ASSERT_ON_CORE(c);
    log_debug("audit event", "event=%s address=%s", names[event->kind],
              event->peer == NULL ? "" : event->peer->host);
}
