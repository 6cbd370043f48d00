/** How the servers of a cluster work together. Code that differs for each uses `byTopology`, so that a missing case does not compile. */
export type Topology = 'primary-replica' | 'group' | 'slots' | 'peers';
