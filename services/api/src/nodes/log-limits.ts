// The limits of a request for a node's live log, and for a cluster's collected logs.

export const LINES_MAX = 5_000;
export const LINES_DEFAULT = 200;
/** A request ends after this, and says where to go on. */
export const SEARCH_MS_MAX = 1_500;
export const FOLLOW_INTERVAL_MS = 500;
export const FOLLOW_MS_MAX = 5_000;
