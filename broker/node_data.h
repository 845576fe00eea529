/* broker/node_data.h: opens the stored data of a node. Unless noted, node_life.c calls these functions while no core runs. */
#pragma once

#include "broker/core/node.h"

/* Returns the size limit of a journal on a disk of this size. */
uint64_t node_data_journal_bytes(const struct node *n, uint64_t disk_bytes);
/* Blocks. Recovers the directories and opens all logs. Returns ERR_EXISTS if another broker uses a directory, ERR_USAGE if one is
 * refused, ERR_NOMEM, or a disk error. node_free() then frees what was opened. */
enum err node_data_open(struct node *n);
/* Blocks. Counts an unclean shutdown that startup had no room to save, because clients wait for the highest leader epoch that they have
 * seen. Only logs a failure. */
void node_data_save_unclean_end(const struct node *n);
/* Lets the core's stores use what the feature level of its image allows. The core calls it when its image changes. */
void node_data_follow_level(struct core *c);
