/* tools/client/change_attempts.h: determines the outcome of a controller request that was sent more than once.
 *
 * NOT_CONTROLLER leaves the outcome open, because the next controller may or may not find the change in its log. client_do() then
 * sends the request again, and the new response may reject the change only because it has been made. Such an error becomes a success
 * if there is evidence for that. Any other error gets a message which says that the outcome is unknown.
 *
 * Nothing here does I/O. All memory comes from the call's arena.
 */
#pragma once

#include "base/arena.h"
#include "schema/metadata.h"

struct change_attempts {
    struct arena *arena;
    const struct api_info *api;
    const void *request;
    void *response;                /* response to the latest attempt */
    int64_t wall_ms;               /* when the latest attempt was sent */
    struct open_attempt *open;     /* the attempts that got NOT_CONTROLLER; NULL: none */
    struct metadata_response then; /* the topics before the first attempt, or zero if unknown */
    struct metadata_response now;  /* the topics after the last attempt, or zero if unknown */
};

/* Whether requests of this API change the cluster's metadata through the controller. */
bool change_is_for_controller(int16_t api);
bool change_is_validate_only(const struct change_attempts *a);
/* How long the controller may hold this request while it waits for other brokers. 0 for most requests. */
int32_t change_wait_ms(const struct change_attempts *a);

/* Return the topics to load into `then` and `now`. Most requests need none. */
struct string_array change_topics_before(const struct change_attempts *a);
struct string_array change_topics_after(const struct change_attempts *a);

/* Call after each response. Returns ERR_AGAIN if the response has NOT_CONTROLLER and the request must be sent
 * again. Can fail with ERR_NOMEM. */
enum err change_note_response(struct change_attempts *a);
/* Corrects the final response of a request that was sent again. Returns ERR_CLOSED if the outcome is unknown and
 * the response has no message field to say so. Can also fail with ERR_NOMEM. */
enum err change_conclude(const struct change_attempts *a);
