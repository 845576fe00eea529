/* protocol/redrive_member.h: the member ids with which runs of `weir dlq redrive` find each other in the share group of their position.
 *
 * Such a member fetches nothing, so it does not keep the group's offsets from being changed. Every coordinator knows that from
 * REDRIVE_MEMBER_FEATURE_LEVEL on.
 */
#pragma once

#define REDRIVE_MEMBER_PREFIX    "weir-redrive:"
#define REDRIVE_MEMBER_SHARED    REDRIVE_MEMBER_PREFIX "shared:"
#define REDRIVE_MEMBER_EXCLUSIVE REDRIVE_MEMBER_PREFIX "exclusive:"

enum { REDRIVE_MEMBER_FEATURE_LEVEL = 5 };
