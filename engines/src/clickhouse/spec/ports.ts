/** All of them use TLS. */
export const PORTS = { https: 8443, native: 9440, parts: 9010, keeper: 9281, raft: 9234 } as const;
