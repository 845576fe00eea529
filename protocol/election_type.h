/* protocol/election_type.h: values of election_type in ElectLeaders.
 *
 * Weir's extensions are additional election types instead of tagged fields, because a server that does not know them must reject the
 * request. Such a server would ignore a tagged field and hold a real election.
 */
#pragma once

enum election_type {
    ELECTION_PREFERRED = 0,
    ELECTION_UNCLEAN = 1,
    ELECTION_UNCLEAN_PLAN = 100,          /* dry run: reports what ELECTION_UNCLEAN would do */
    ELECTION_UNCLEAN_IF_ENABLED = 101,    /* only for topics with unclean.leader.election.enable */
    ELECTION_UNCLEAN_EVEN_UNFILLED = 102, /* may also elect a new replica that has not caught up */
};

/* An unclean election raises the leader epoch by at least this much. */
enum { FORCED_TERM_GAP = 1000 };
