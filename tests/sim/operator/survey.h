/* tests/sim/operator/survey.h: looks for the model's records, and adds the places where it finds them to their `seen`. */
#pragma once

#include "tests/sim/operator/model.h"

/* Clears `seen`. */
void survey_begin(struct estate *e);
/* Reads all topics with read_committed. On the primary it waits for open transactions; other clusters may lack topics. */
void survey_site(struct estate *e, const struct site *s);
/* Finds the records of the topic TIERED that a partition's newest manifest covers. It takes no time. */
void survey_bucket(struct estate *e);
void survey_files(struct estate *e);

/* Returns the record of the next label in the text, and advances the text. NULL if there is none. */
struct model_record *survey_next_record(const struct estate *e, struct bytes *text);
