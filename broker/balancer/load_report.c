/* broker/balancer/load_report.c: encodes and decodes one row of a report.
 *
 * Rows come from another node, so the reader limits their numbers.
 */
#include "broker/balancer/load_report.h"

/* 64 TiB. A larger number is reduced to this. */
#define NUMBER_MAX ((uint64_t)1 << 46)

void replica_load_write(struct wire_writer *w, const struct replica_load *load)
{
    wire_put_uuid(w, load->topic_id);
    wire_put_u32(w, (uint32_t)load->partition);
    wire_put_u64(w, (uint64_t)load->bytes);
    wire_put_u64(w, (uint64_t)load->traffic);
}

static int64_t read_number(struct wire_reader *r)
{
    const uint64_t number = wire_u64(r);

    return (int64_t)MIN(number, NUMBER_MAX);
}

bool replica_load_read(struct wire_reader *r, struct replica_load *out)
{
    out->topic_id = wire_uuid(r);
    out->partition = (int32_t)wire_u32(r);
    out->bytes = read_number(r);
    out->traffic = read_number(r);
    return r->err == OK;
}
