/* tests/bench/load_reader.h: one connection that fetches its partitions from offset 0, with the Java consumer's default limits.
 *
 * A wrong CRC, a gap or an overlap in the offsets ends the program. A reader joins no group and uses no fetch session.
 */
#pragma once

#include "schema/fetch.h"
#include "tests/bench/load_topic.h"
#include "tests/bench/load_window.h"

/* What a reader does at the end of a partition. */
enum load_reading { LOAD_READ_ONCE, LOAD_READ_REPEAT, LOAD_READ_TAIL };

struct load_reader {
    const struct load_topic *topic;
    struct load_window *window;
    enum load_reading reading;
    struct load_link *link;
    struct fetch_request_partitions partitions; /* unfinished partitions, with their next offsets */
};

/* The caller has set the first three fields. Takes over the share's memory. */
void load_reader_init(struct load_reader *r, struct load *l, struct load_share share);
void load_reader_deinit(struct load_reader *r);
/* Sends the next request, unless all partitions are finished. */
void load_reader_send(struct load_reader *r);
void load_reader_on_response(struct load_reader *r, const struct fetch_response *response);
/* Returns true if the reader has read up to these offsets, which are indexed by partition. */
bool load_reader_has_reached(const struct load_reader *r, const int64_t *end_offsets);
