/**
 * Sends all connections that one client address has open to the same server. A cancel request, KILL QUERY, a SCAN cursor and CLIENT TRACKING REDIRECT
 * refer to a session of one server and arrive on another connection, which TLS keeps HAProxy from reading. See infra/src/endpoints/README.md.
 */
export const AFFINITY_SCRIPT_FILE = 'choose-reader.lua';

/** How long after its last connection a client address is remembered. */
const REMEMBERED = '1h';

/** Rules of the read-only frontend that count each address's connections. gpt0 holds the id of its server in the backend `read_only`. */
export const TRACK_CLIENTS = `  stick-table type ipv6 size 100k expire ${REMEMBERED} store conn_cur,gpt0
  tcp-request connection track-sc0 src
`;

/**
 * Rules of the read-only frontend that choose the server.
 * @param isStrict for servers on which a misdirected command ends another session: an address also keeps its server between connections, and during a drain
 */
export const chooseReader = (isStrict: boolean): string => `  tcp-request content lua.choose_reader ${isStrict ? 'strict' : 'loose'}
  tcp-request content sc-set-gpt0(0) var(txn.reader_id)
`;

/** Rules of a backend of readers. `balance` decides only after the chosen server has refused: `first` sends all of those connections to the same other one. */
export const USE_CHOSEN = `  balance first
  use-server %[var(txn.reader)] if { var(txn.reader) -m found }
`;

/** Remembers the server that has accepted the connection, which may not be the chosen one. */
export const REMEMBER_SERVER = '  tcp-response content sc-set-gpt0(0) srv_id\n';
