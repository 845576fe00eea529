/* tests/unit/fenced_controller_test.c: a controller that will discard its metadata log acknowledges no more changes. */
#include "schema/registry_write.h"
#include "tests/sim/link_stage.h"

TEST(fenced_controller_registers_no_schema_while_it_shuts_down)
{
    const struct registry_write_request in = {.method = BYTES("POST"),
                                              .target = BYTES("/subjects/s/versions"),
                                              .body = BYTES("{\"schema\":\"\\\"int\\\"\"}")};
    struct registry_write_response out;
    struct trio t = {.count = 1, .arena = arena};

    trio_start(&t);
    for (int is_fenced = 1; is_fenced >= 0; is_fenced--) {
        t.at[0].node->rejoins = is_fenced;
        link_call(&t, NULL, API_REGISTRY_WRITE, &in, &out);
        CHECK_EQ(out.error_code == KAFKA_NONE && out.status == 200, !is_fenced);
    }
    trio_free(&t);
}
