/* protocol/queue_reset.h: what a reset of a share group does with earlier records that are not due yet.
 *
 * These are the values of the tagged field weir_scheduled. Other values count as the default.
 */
#pragma once

enum queue_reset {
    QUEUE_RESET_DEFAULT, /* a reset to the end of the log drops them, and any other keeps them */
    QUEUE_RESET_KEEP,
    QUEUE_RESET_DROP,
};
