/* broker/registry/api/routes.h: one function per route. registry_api.c has the table. */
#pragma once

#include "broker/registry/api/call.h"

/* by_id.c */
bool rest_get_id(struct rest_call *x);
bool rest_get_id_text(struct rest_call *x);
bool rest_get_id_subjects(struct rest_call *x);
bool rest_get_id_versions(struct rest_call *x);
bool rest_get_guid(struct rest_call *x);
bool rest_get_guid_ids(struct rest_call *x);

/* by_subject.c */
bool rest_get_versions(struct rest_call *x);
bool rest_get_version(struct rest_call *x);
bool rest_get_version_text(struct rest_call *x);
bool rest_get_referrers(struct rest_call *x);
bool rest_get_by_metadata(struct rest_call *x);

/* lists.c */
bool rest_get_subjects(struct rest_call *x);
bool rest_get_schemas(struct rest_call *x);
bool rest_get_contexts(struct rest_call *x);

/* lookup.c, register.c, compatibility.c */
bool rest_look_up(struct rest_call *x);
bool rest_register(struct rest_call *x);
bool rest_test_compatibility(struct rest_call *x);

/* ids.c */
bool rest_get_id_blocks(struct rest_call *x);
bool rest_get_missing(struct rest_call *x);
bool rest_get_reserved(struct rest_call *x);
bool rest_get_import(struct rest_call *x);
bool rest_begin_import(struct rest_call *x);

/* delete.c */
bool rest_delete_version(struct rest_call *x);
bool rest_delete_subject(struct rest_call *x);
bool rest_delete_context(struct rest_call *x);

/* config.c, mode.c */
bool rest_get_config(struct rest_call *x);
bool rest_put_config(struct rest_call *x);
bool rest_delete_config(struct rest_call *x);
bool rest_get_mode(struct rest_call *x);
bool rest_put_mode(struct rest_call *x);
bool rest_delete_mode(struct rest_call *x);
