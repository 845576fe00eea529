/* tools/registry/record_decoder.h: turns the keys and values that name a schema into JSON, for commands that show records.
 *
 * A key or value without a schema id is left as it is. One that has an id but cannot be decoded is left as it is too, with the
 * reason. Each kind of reason is printed once.
 */
#pragma once

#include "tools/client/consumer.h"
#include "tools/records/record_json.h"
#include "tools/registry/schema_lookup.h"

/* Binary data can look like a schema id. After this many unknown ids, further new ones are looked up only once a second. */
enum { RECORD_DECODER_MISSES_MAX = 32 };

struct record_decoder;

/* Reads --decode, --raw and --schema-context. Without them, it decodes if the command prints its default format on a terminal.
 * *out is NULL if nothing is to be decoded. Call it after connecting. Prints its errors and returns an exit code. */
int record_decoder_open(struct cli *c, struct record_decoder **out);
/* Like record_decoder_open(), with schemas from `lookup`, which must outlive the decoder. */
int record_decoder_open_with(struct cli *c, struct schema_lookup *lookup,
                             struct record_decoder **out);
/* Frees the decoder and returns `exit`. On the command line, CLI_OK becomes CLI_PARTLY if --decode was given and a record could not
 * be decoded. `d` may be NULL. */
int record_decoder_close(struct record_decoder *d, int exit);

/* Sets out->key_decoded and out->value_decoded, which are valid until the next call. `topic` is where the record was written first.
 * It may block for a request to the registry. Does nothing if `d` is NULL. */
void record_decoder_run(struct record_decoder *d, struct bytes topic, const struct consumed *record,
                        struct record_json *out);
