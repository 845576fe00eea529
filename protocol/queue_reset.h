/* protocol/queue_reset.h: what a reset of a share group does with earlier records that are not due yet.
 *
 * These are the values of the tagged field weir_scheduled. Other values count as the default.
 */
#pragma once

enum queue_reset {
    QUEUE_RESET_DEFAULT, /* DROP for a reset to the end of the log, KEEP for any other reset */
    QUEUE_RESET_KEEP,
    QUEUE_RESET_DROP,
};
