/* broker/sqs/sqs_operations.h: finds the operation that a call names, and runs it. */
#pragma once

#include "broker/sqs/sqs_call.h"

/* Serves a call whose transport has set all fields but `input`, `cancel` and `state`. It may end before this returns. */
void sqs_serve(struct sqs_call *call);
