/* tools/cli/cli_hints.c: suggests the `weir` equivalent when a user types an option of Kafka's scripts.
 *
 * Those options are not accepted as aliases, because several of them differ from Weir's in their defaults or their values.
 */
#include "tools/cli/cli_internal.h"

static const char *const hints[][2] = {
    {"--from-beginning",
     "leave it out: 'weir consume' starts at the beginning, unless --from says otherwise"},
    {"--offset", "use --from, which takes an offset, start, end, -N or @TIME"},
    {"--max-messages", "use -n N"},
    {"--timeout-ms", "use --idle-timeout DURATION"},
    {"--include", "use -r REGEX"},
    {"--property", "use a pattern, such as -o '%k\\t%v\\n' or --input '%k\\t%v'"},
    {"--broker-list", "use -b HOST:PORT"},
    {"--brokers", "use -b HOST:PORT"},
    {"--zookeeper", "give a broker's address with -b HOST:PORT"},
    {"--consumer.config", "use --command-config FILE"},
    {"--producer.config", "use --command-config FILE"},
    {"--list", "use the verb, as in 'weir topic list'"},
    {"--describe", "use the verb, as in 'weir topic describe TOPIC'"},
    {"--create", "use the verb, as in 'weir topic create TOPIC'"},
    {"--alter", "use the verb, as in 'weir topic alter TOPIC'"},
    {"--delete", "use the verb, as in 'weir topic delete TOPIC'"},
    {"--reset-offsets", "use 'weir group seek GROUP --to POSITION'"},
    {"--to-earliest", "use --to start"},
    {"--to-latest", "use --to end"},
    {"--shift-by", "use --shift N"},
    {"--execute", "use --yes"},
};

const char *cli_hint_for_option(struct bytes name)
{
    for (size_t i = 0; i < COUNT_OF(hints); i++) {
        if (bytes_equal(name, bytes_of(hints[i][0]))) {
            return hints[i][1];
        }
    }
    return "";
}
