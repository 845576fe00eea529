/* tests/sim/operator/trim.c: `weir topic trim` on either cluster. Only what its dry run names may go.
 *
 * The real run gets the dry run's offset, so repeating it deletes nothing more.
 */
#include "tests/sim/operator/procedures.h"

struct trim trim_somewhere(struct estate *e, struct site *s, enum topic topic)
{
    const int32_t partition = estate_below(e, e->partition_count);
    const char *line = estate_text(e, "topic trim %s -p %d", topic_names[topic], partition);

    if (topic == COMPACTED) {
        return (struct trim){partition, 0};
    }
    const char *preview = shell_until(
        e, s, estate_text(e, "%s --to +%d --dry-run -o jsonl", line, 1 + estate_below(e, 12)));
    const int64_t start = command_number(bytes_of(preview), "start");

    SCENARIO_CHECK(start >= 0, "the dry run names no offset: %s", preview);
    model_trim(e, s, topic, partition, start);
    shell_step(e, s, estate_text(e, "%s --to %" PRId64 " --yes", line, start));
    return (struct trim){partition, start};
}

bool run_trim(struct estate *e)
{
    struct site *s = e->standby != NULL && estate_chance(e, 50) ? e->standby : e->primary;

    trim_somewhere(e, s, estate_any_topic(e));
    return true;
}
