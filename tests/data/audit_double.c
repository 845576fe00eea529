/* tests/data/audit_double.c: the audit trail of these tests.
 *
 * Their requests are unchecked, so no handler may report a denial.
 */
#include "broker/security/audit.h"

void audit_record(struct core *c, const struct audit_event *event)
{
    (void)c;
    (void)event;
    UNREACHABLE();
}
