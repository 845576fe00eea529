/* broker/http/registry_http.h: the schema registry's REST API as an HTTP service, at weir.registry.listener. */
#pragma once

#include "broker/http/http_service.h"

extern const struct http_service registry_http_service;
