/* broker/http/sqs_http.h: the SQS and SNS APIs as an HTTP service, at weir.sqs.listener. */
#pragma once

#include "broker/http/http_service.h"

extern const struct http_service sqs_http_service;
