/* broker/controller/election_type.h: values of election_type in ElectLeaders.
 *
 * Weir's own are types and not tagged fields, because a server that does not know them must refuse the request. It would
 * ignore a tagged field and hold a real election.
 */
#pragma once

enum election_type {
    ELECTION_PREFERRED = 0,
    ELECTION_UNCLEAN = 1,
    ELECTION_UNCLEAN_PLAN = 100,       /* dry run: reports what ELECTION_UNCLEAN would do */
    ELECTION_UNCLEAN_IF_ENABLED = 101, /* only for topics with unclean.leader.election.enable */
};
