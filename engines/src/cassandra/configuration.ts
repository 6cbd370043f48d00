// A node's configuration files. cassandra.yaml is written as JSON, which is valid YAML.
import type { EngineNode, Machine, ServerSize } from '@holdfast/domain';
import { withArguments } from '@holdfast/infra/scripts';
import { CERTIFICATE_FILES, isOnLoopback } from '../kit/connection-checks.js';
import { install, type Installation } from './installation.js';
import { LAYOUT, saveState, type NodeState } from './layout.js';
import { REFUSAL } from './long-absence.js';
import { LOGGING, NODETOOL, serverCommand, STARTER, toolOf, type Properties } from './scripts.js';
import { STORAGE_PORT } from './spec.js';
import { DATA_CENTER } from './spec/client.js';
import { LIVE_DEFAULTS, PARAMETERS } from './spec/parameters.js';
import { heapMibFor } from './spec/tuning.js';

type Settings = Readonly<Record<string, unknown>>;
type Place = ServerSize & { readonly port: number; readonly machine: Pick<Machine, 'address' | 'addresses' | 'dataDirectory'> };

/** It never changes, because a new copy would refuse logins until it is repaired. In a smaller cluster, every node has one. */
const AUTH_COPIES = 5;
export const APPLICATION_COPIES = 3;
export const CONNECTIONS_MAX = 16_384;

/** Nodes that share a computer compete for its processors, and no network delays their gossip. */
const SHARED = {
  settings: { read_request_timeout: '10s', write_request_timeout: '10s', concurrent_reads: 8, concurrent_writes: 8, commitlog_total_space: '256MiB' },
  repair: { repair_check_interval: '10s', repair_task_min_duration: '0s' },
  properties: { ring_delay_ms: 5_000, broadcast_interval_ms: 5_000, 'batchlog.replay_timeout_in_ms': 5_000, skip_wait_for_gossip_to_settle: 0 },
} as const;

const tokenCountOf = (node: Place): number => (isOnLoopback(node) ? 4 : 16);

/** Evenly spaced and in turn, so that founders can start together and own equal shares. */
export const foundingTokens = (node: Place, index: number, founders: number): string[] => {
  const length = tokenCountOf(node);
  const step = 2n ** 64n / BigInt(length * founders);
  return Array.from({ length }, (_, turn) => String(-(2n ** 63n) + step / 2n + step * BigInt(turn * founders + index)));
};

const ENCRYPTION = {
  optional: false,
  ssl_context_factory: { class_name: 'org.apache.cassandra.security.PEMBasedSslContextFactory' },
  keystore: CERTIFICATE_FILES.identity,
  truststore: CERTIFICATE_FILES.authority,
  accepted_protocols: ['TLSv1.2', 'TLSv1.3'],
} as const;

/** What a node's server and a backup's sandbox have in common. */
export const baseSettings = (clusterName: string, seeds: readonly string[]): Settings => ({
  cluster_name: clusterName,
  seed_provider: [{ class_name: 'org.apache.cassandra.locator.SimpleSeedProvider', parameters: [{ seeds: seeds.join(',') }] }],
  partitioner: 'org.apache.cassandra.dht.Murmur3Partitioner',
  endpoint_snitch: 'SimpleSnitch',
  storage_compatibility_mode: 'NONE',
  uuid_sstable_identifiers_enabled: true,
  commitlog_sync: 'batch',
  crypto_provider: { class_name: 'org.apache.cassandra.security.JREProvider' },
  server_encryption_options: { ...ENCRYPTION, internode_encryption: 'all', require_client_auth: true, outbound_keystore: CERTIFICATE_FILES.identity },
});

const valuesOf = ({ parameters }: NodeState): [string, string][] => Object.entries(parameters).filter((entry): entry is [string, string] => entry[1] !== null);

const settingsOf = (node: Place, state: NodeState): Settings => {
  const { bind, peers, clients } = node.machine.addresses;
  // The server would read a number with a leading zero as octal.
  const typed = valuesOf(state).map(([name, value]) => [name, /^\d+$/.test(value) ? Number(value) : value] as const);
  const { repair_interval: interval, ...chosen } = { ...LIVE_DEFAULTS, ...Object.fromEntries(typed) };
  const isShared = isOnLoopback(node);
  // The default limit of six hours skips the rest of a large table.
  const full = { enabled: true, min_repair_interval: interval, table_max_repair_time: '7d', initial_scheduler_delay: '1m' };
  return {
    ...baseSettings(state.clusterName, state.seeds),
    num_tokens: tokenCountOf(node),
    ...(state.tokens && { initial_token: state.tokens.join(','), auto_bootstrap: false }),
    ...(!state.tokens && state.hasRandomTokens !== true && { allocate_tokens_for_local_replication_factor: APPLICATION_COPIES }),
    ...(state.rack !== undefined && { endpoint_snitch: 'GossipingPropertyFileSnitch' }),
    listen_address: bind,
    broadcast_address: peers,
    storage_port: STORAGE_PORT,
    rpc_address: bind,
    broadcast_rpc_address: clients,
    native_transport_port: node.port,
    native_transport_max_concurrent_connections: CONNECTIONS_MAX,
    client_encryption_options: { ...ENCRYPTION, enabled: true },
    authenticator: { class_name: 'PasswordAuthenticator' },
    authorizer: { class_name: 'CassandraAuthorizer' },
    role_manager: { class_name: 'holdfast.Roles' },
    internode_authenticator: { class_name: 'holdfast.Bans' },
    auth_read_consistency_level: 'LOCAL_ONE',
    auth_write_consistency_level: 'LOCAL_ONE',
    disk_failure_policy: 'stop',
    // The machine restarts a server that exits, but not one that only stops serving.
    commit_failure_policy: 'die',
    auto_snapshot_ttl: '1d',
    auto_hints_cleanup_enabled: true,
    repair_state_expires: '10d',
    auto_repair: { enabled: true, repair_type_overrides: { full }, ...(isShared && SHARED.repair) },
    ...(isShared && SHARED.settings),
    ...chosen,
    entire_sstable_stream_throughput_outbound: chosen.stream_throughput_outbound,
    ...(state.parameters['commitlog_sync'] === 'periodic' && { commitlog_sync_period: '10s' }),
  };
};

const propertiesOf = (node: Place, { replaces }: NodeState): Properties => ({
  'system_auth.default_rf': AUTH_COPIES,
  // A replacement needs a live copy of every keyspace. With the default of two, neither of two lost neighbours could be replaced.
  'system_traces.default_rf': APPLICATION_COPIES,
  // A joining server gets no writes while it is down, so the ranges that it had fetched are stale.
  reset_bootstrap_progress: true,
  ...(isOnLoopback(node) && SHARED.properties),
  ...(replaces !== undefined && { replace_address_first_boot: replaces }),
});

export const filesOf = (node: Place, state: NodeState, installation: Installation): Record<string, string> => {
  const heap = `${heapMibFor(node)}m`;
  const server = serverCommand(installation, node.machine.dataDirectory, heap, propertiesOf(node, state));
  const needingRestart = Object.fromEntries(valuesOf(state).filter(([name]) => PARAMETERS.mayNeedRestart(name)));
  return {
    [LAYOUT.config]: JSON.stringify(settingsOf(node, state), null, 2),
    [LAYOUT.wanted]: JSON.stringify({ ...needingRestart, heap, broadcast_rpc_address: node.machine.address }),
    [LAYOUT.starter]: withArguments(STARTER, [state.seeds.length > 1 ? REFUSAL : '', ...server]),
    ...(state.rack !== undefined && { [LAYOUT.rack]: `dc=${DATA_CENTER}\nrack=${state.rack}\n` }),
    [LAYOUT.logging]: LOGGING,
    [LAYOUT.tool]: toolOf(installation),
    [LAYOUT.nodetool]: NODETOOL,
  };
};

export const writeConfiguration = async (node: EngineNode, state: NodeState): Promise<void> => {
  const files = Object.entries(filesOf(node, state, await install(node)));
  await Promise.all(files.map(([path, text]) => node.machine.writeFile(path, text, { mode: 0o600 })));
  await saveState(node, state);
};
