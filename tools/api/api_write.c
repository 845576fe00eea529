/* tools/api/api_write.c: writes the records of a request, with acks=all and idempotence.
 *
 * All records are checked before the first is sent. A topic is never created as a side effect.
 */
#include "tools/api/api_internal.h"

#include "tools/admin/cluster.h"
#include "tools/admin/group_text.h"
#include "tools/client/producer.h"
#include "tools/records/record_json.h"
#include "tools/registry/record_encoder.h"

enum { ENCODING_BYTES_MAX = 64 << 20 };

struct written {
    int64_t first, last, count;
};

struct pending {
    struct pending *next;
    struct producer_record record;
};

static void on_sent(void *context, int32_t partition, int64_t offset, int32_t count)
{
    struct written *w = (struct written *)context + partition;

    w->first = w->count == 0 ? offset : w->first;
    w->last = offset < 0 ? -1 : offset + count - 1;
    w->count += count;
}

static int parse_records(struct api_request *r, struct record_encoder *encoder,
                         int32_t partition_count, struct pending **tail)
{
    struct cli *c = &r->cli;
    const struct json_node *records = r->parameters.records;
    int64_t now_ms = env_wall_ms(c->env);

    for (int number = 1; number <= records->count; number++) {
        struct record_json json;
        enum err e = record_json_from_tree(c->arena, &records->items[number - 1], &json);

        e = e == OK ? record_encoder_run(encoder, c->arena, &json) : e;
        if (e != OK) {
            int exit = encoder->is_denied ? CLI_DENIED
                       : e == ERR_CLOSED  ? CLI_NO_SERVER
                                          : CLI_USAGE;

            return cli_fail(c, exit, "record %d: %s", number, err_reason());
        }
        if (json.partition >= partition_count) {
            return cli_fail(c, CLI_USAGE, "record %d: there is no partition %d", number,
                            json.partition);
        }
        if ((*tail = ARENA_NEW(c->arena, struct pending)) == NULL) {
            return cli_no_memory(c);
        }
        (*tail)->record =
            (struct producer_record){json.timestamp_ms < 0 ? now_ms : json.timestamp_ms,
                                     json.key,
                                     json.value,
                                     json.headers,
                                     json.header_count,
                                     json.partition};
        tail = &(*tail)->next;
    }
    return CLI_OK;
}

static int prepare_records(struct api_request *r, int32_t partition_count, struct pending **out)
{
    struct schema_lookup schemas;
    struct record_encoder encoder;

    schema_lookup_init(&schemas, &r->cli);
    record_encoder_init(&encoder, &schemas, r->cli.arguments[0], ENCODING_BYTES_MAX);
    int exit = parse_records(r, &encoder, partition_count, out);
    record_encoder_deinit(&encoder);
    schema_lookup_deinit(&schemas);
    return exit;
}

static int send_records(struct cli *c, const struct producer_options *options,
                        const struct pending *p)
{
    struct producer *producer;
    enum err e = producer_new(options, &producer);

    CLI_TRY(cli_check(c, e, "write records"));
    for (int64_t number = 1; e == OK && p != NULL; p = p->next) {
        e = producer_add_numbered(producer, &p->record, number++);
    }
    e = e == OK ? producer_flush(producer) : e;
    const struct producer_outcome *o = producer_outcome(producer);
    struct bytes what =
        o->number > 0 ? arena_format(c->arena, "record %" PRId64, o->number) : options->topic->name;
    int exit = e != OK         ? cli_fail_err(c, e, "write records")
               : o->failed > 0 ? cli_fail_kafka(c, what, o->error, bytes_of(o->message))
                               : CLI_OK;
    producer_free(producer);
    return exit;
}

int api_write_records(struct api_request *r)
{
    static const struct cli_column columns[] = {{"", "topic", CLI_TEXT},
                                                {"", "partition", CLI_NUMBER},
                                                {"", "first", CLI_NUMBER},
                                                {"", "last", CLI_NUMBER},
                                                {"", "records", CLI_NUMBER}};
    struct cli *c = &r->cli;
    struct metadata_response_topic topic = {0};
    struct pending *records = NULL;
    int done = 0;

    if (r->parameters.records == NULL) {
        return cli_fail(c, CLI_USAGE, "records must be a list of one or more records");
    }
    CLI_TRY(cli_connect(c));
    CLI_TRY(cluster_topic(c, c->arena, c->arguments[0], &topic));
    CLI_TRY(prepare_records(r, topic.partitions.len, &records));
    struct written *written = ARENA_ARRAY(c->arena, struct written, topic.partitions.len);
    if (written == NULL) {
        return cli_no_memory(c);
    }
    int exit = send_records(c,
                            &(struct producer_options){.env = c->env,
                                                       .client = c->client,
                                                       .topic = &topic,
                                                       .acks = PRODUCER_ACKS_ALL,
                                                       .on_sent = on_sent,
                                                       .context = written},
                            records);
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < topic.partitions.len; i++) {
        if (written[i].count > 0) {
            cli_cell(t, topic.name);
            cli_cell_number(t, i);
            cli_cell_known(t, written[i].first);
            cli_cell_known(t, written[i].last);
            cli_cell_number(t, written[i].count);
            done++;
        }
    }
    return cli_table_end_partly(t, done, exit != CLI_OK, exit);
}
