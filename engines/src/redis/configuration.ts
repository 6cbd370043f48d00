import type { MachineAddresses, ServerSize, SyncPolicy } from '@holdfast/domain';
import { NotASyncPolicy } from '../kit/node-errors.js';
import { REDIS_7 } from './dialect.js';
import { settingsFor } from './spec/tuning.js';

/** A replica that has not confirmed for this long does not count. Replicas confirm once a second. */
export const SYNC_LAG_SECONDS_MAX = 3;

export interface ConfigSource extends ServerSize {
  readonly addresses: MachineAddresses;
  readonly port: number;
  readonly paths: { readonly data: string; readonly users: string; readonly includes: readonly string[] };
  /** Login of this node on its upstream. */
  readonly replication: { readonly user: string; readonly password: string };
  /** Files of the certificate; absent where the server has none. */
  readonly certificate?: { readonly identity: string; readonly authority: string };
  /** Whether the node belongs to a sharded cluster. */
  readonly sharded: boolean;
}

/** Quotes a word for the configuration file. */
export const quoteWord = (word: string): string => {
  if (/[\r\n\0]/.test(word)) throw new Error('A setting cannot contain a line break.');
  return `"${word.replaceAll('\\', '\\\\').replaceAll('"', '\\"')}"`;
};

const renderSizes = (size: ServerSize): string => Object.entries(settingsFor(size)).map((setting) => setting.join(' ')).join('\n');

/**
 * A shard whose nodes are all gone does not keep the others from serving. Replicas do not change their shard by themselves.
 * A primary that does not answer for 5 s is replaced by its replica.
 */
const clusterSettings = ({ peers, clients }: MachineAddresses, port: number, encrypts: boolean): string => `
cluster-enabled yes
cluster-config-file nodes.conf
cluster-announce-ip ${peers}
cluster-announce-${encrypts ? 'tls-' : ''}port ${port}
cluster-node-timeout 5000
cluster-require-full-coverage no
cluster-allow-replica-migration no
${clients === peers ? '' : redirectingTo(clients)}`;

/** Nodes use only each other's IP. The host name is passed on to clients as text, so it can be the public address. */
const redirectingTo = (address: string): string => `cluster-announce-hostname ${address}\ncluster-preferred-endpoint-type hostname\n`;

/**
 * With a certificate, the port accepts only TLS: one port cannot serve both. Servers verify each other against the CA, but do not
 * check the address in a certificate (https://valkey.io/topics/encryption/).
 */
const listening = (port: number, certificate: ConfigSource['certificate']): string =>
  certificate === undefined
    ? `port ${port}`
    : `port 0
tls-port ${port}
tls-cert-file ${quoteWord(certificate.identity)}
tls-key-file ${quoteWord(certificate.identity)}
tls-ca-cert-file ${quoteWord(certificate.authority)}
tls-auth-clients no
tls-replication yes
tls-cluster yes
# For who is on the machine and may read its files: takes another certificate when the last has expired.
unixsocket ${OWN_SOCKET}
unixsocketperm 700`;

/** Relative to the data directory: a socket path is limited to 107 bytes. */
export const OWN_SOCKET = 'server.sock';

/** Settings: https://valkey.io/topics/valkey.conf/ */
export const renderConfig = ({ addresses, port, memoryBytes, tunedFor, paths, replication, sharded, certificate }: ConfigSource, dialect = REDIS_7): string =>
  `# Written by Holdfast.
bind ${addresses.bind}
${dialect.settings(addresses.bind)}
${listening(port, certificate)}
protected-mode yes
tcp-keepalive 60
daemonize no
logfile ""
dir ${quoteWord(paths.data)}
aclfile ${quoteWord(paths.users)}

# Every write is in the file within a second; snapshots besides would only cost memory.
appendonly yes
appendfsync everysec
save ""

${renderSizes({ memoryBytes, tunedFor })}
maxmemory-policy noeviction
# A damaged payload of RESTORE is refused instead of crashing the server.
sanitize-dump-payload clients

# An address that others reach: where all nodes are on one computer, the connection does not tell it.
replica-announce-ip ${addresses.peers}
replica-announce-port ${port}
masteruser ${quoteWord(replication.user)}
masterauth ${quoteWord(replication.password)}
replica-read-only yes
repl-diskless-sync yes
repl-diskless-sync-delay 0
# Never given up: a primary without replicas would begin a new history, and they could not go on where they were.
repl-backlog-ttl 0
${sharded ? clusterSettings(addresses, port, certificate !== undefined) : ''}
${paths.includes.map((path) => `include ${quoteWord(path)}`).join('\n')}
`;

export const replicasRequired = (required: number): readonly (readonly [string, string])[] => [
  ['min-replicas-to-write', String(required)],
  ['min-replicas-max-lag', String(SYNC_LAG_SECONDS_MAX)],
];

const settingLines = (settings: readonly (readonly [string, string])[]): string => `${settings.map((setting) => setting.join(' ')).join('\n')}\n`;

/** Throws NotASyncPolicy for a rule that no write could meet. */
export const syncSettings = (policy: SyncPolicy): readonly (readonly [string, string])[] => {
  if (!Number.isInteger(policy.required) || policy.required < 0 || policy.required > policy.among.length) throw new NotASyncPolicy(policy);
  return replicasRequired(policy.required);
};

export const renderSync = (policy: SyncPolicy): string => settingLines(syncSettings(policy));

/** The rule for a node whose replicas are not known yet. */
export const renderRequired = (required: number): string => settingLines(replicasRequired(required));
