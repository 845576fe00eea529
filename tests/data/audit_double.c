/* tests/data/audit_double.c: a stub for the audit trail.
 *
 * Requests in these tests are not authorized, so no handler may report a denial.
 */
#include "broker/security/audit.h"
#include "broker/security/audit_topic.h"

void audit_record(struct core *c, const struct audit_event *event)
{
    (void)c;
    (void)event;
    UNREACHABLE();
}

bool caller_is_audit(const struct caller *caller)
{
    (void)caller;
    return false;
}
