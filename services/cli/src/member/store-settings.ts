// The settings of etcd and Patroni, which decide where Holdfast's store leads. Both read JSON as YAML.
import type { Release } from '@holdfast/infra/configuration';
import {
  etcdPeerUrlOf,
  hostAndPort,
  MEMBER,
  MEMBER_PORTS,
  MEMBER_PROGRAMS,
  memberNamed,
  STORE_TLS,
  STORE_USER,
  type MemberConfiguration,
} from '@holdfast/infra/member';

export const ETCD_FILE = `${MEMBER.settings}/etcd.yaml`;
export const PATRONI_FILE = `${MEMBER.settings}/patroni.yaml`;
export const FALLBACK_FILE = `${MEMBER.settings}/postgresql.conf`;

/** Applies where Patroni sets nothing. Despite strict mode, Patroni 4.1 names no standby for a new leader that has none, such as after its restart. */
export const FALLBACK_SETTINGS = "synchronous_standby_names = 'ANY 1 (*)'\n";

/** The least that Patroni accepts. */
export const LEADER_TTL_SECONDS = 20;
/** The watchdog expires this long before the key. A leader that is cut off takes over 10 s to step down, and must not be reset meanwhile. */
const WATCHDOG_MARGIN_SECONDS = 5;

export const etcdSettings = (configuration: MemberConfiguration): object => {
  const self = memberNamed(configuration, configuration.name);
  const clientUrl = `https://${hostAndPort(self.address, MEMBER_PORTS.etcd)}`;
  const security = { 'cert-file': MEMBER.certificate, 'key-file': MEMBER.key, 'trusted-ca-file': MEMBER.authority, 'client-cert-auth': true };
  return {
    name: self.name,
    'data-dir': MEMBER.etcd,
    'listen-peer-urls': etcdPeerUrlOf(self),
    'initial-advertise-peer-urls': etcdPeerUrlOf(self),
    'listen-client-urls': `${clientUrl},https://127.0.0.1:${MEMBER_PORTS.etcd}`,
    'advertise-client-urls': clientUrl,
    'client-transport-security': security,
    'peer-transport-security': security,
    'enable-grpc-gateway': true,
    // Patroni writes every second, which would fill etcd's quota within weeks.
    'auto-compaction-mode': 'revision',
    'auto-compaction-retention': '1000',
    'max-wals': 2,
    'log-level': 'warn',
  };
};

/** etcd reads these only while it has no data. */
export const etcdFirstStart = ({ members, etcdState, installation }: MemberConfiguration): object => ({
  'initial-cluster': members.map((member) => `${member.name}=${etcdPeerUrlOf(member)}`).join(','),
  'initial-cluster-state': etcdState,
  'initial-cluster-token': `holdfast-${installation}`,
});

/** Each commit is on two members, and none is acknowledged while the leader is alone. */
const BOOTSTRAP = {
  dcs: {
    ttl: LEADER_TTL_SECONDS,
    loop_wait: 1,
    retry_timeout: 5,
    synchronous_mode: 'quorum',
    synchronous_mode_strict: true,
    synchronous_node_count: 1,
    failsafe_mode: true,
    // By default, a leader whose server has crashed, such as on a full disk, is waited for five minutes.
    primary_start_timeout: 0,
    postgresql: { use_pg_rewind: true, parameters: { max_connections: 200 } },
  },
  initdb: [{ encoding: 'UTF8' }, { locale: 'C' }, 'data-checksums'],
};

const PARAMETERS = {
  ssl: 'on',
  ssl_cert_file: MEMBER.certificate,
  ssl_key_file: MEMBER.key,
  ssl_ca_file: MEMBER.authority,
  unix_socket_directories: '',
  shared_buffers: '64MB',
  max_wal_size: '256MB',
  max_slot_wal_keep_size: '1GB',
  // Huge pages are reserved for the server's database.
  huge_pages: 'off',
  jit: 'off',
  timezone: 'UTC',
  io_method: 'sync',
  wal_compression: 'lz4',
  // A clean shutdown waits this long for a lost standby.
  wal_sender_timeout: '10s',
  wal_receiver_timeout: '5s',
  wal_retrieve_retry_interval: '500ms',
  log_checkpoints: 'off',
};

/** @param isPipe whether the watchdog is a named pipe */
export const patroniSettings = (configuration: MemberConfiguration, isPipe: boolean, { version, committedAt }: Release): object => {
  const { name, members, storePassword, watchdog, createsStore } = configuration;
  const { address } = memberNamed(configuration, name);
  const [api, store] = [hostAndPort(address, MEMBER_PORTS.patroni), hostAndPort(address, MEMBER_PORTS.store)];
  const identity = { certfile: MEMBER.certificate, keyfile: MEMBER.key };
  // The embedded store, which a conversion copies, has no other role.
  const login = { username: STORE_USER, password: storePassword, ...STORE_TLS };
  const networks = members.map((member) => `${member.address}/${member.address.includes(':') ? 128 : 32}`);
  return {
    scope: 'holdfast',
    name,
    // Patroni shows them to the other members.
    tags: { version, committedAt },
    log: { deduplicate_heartbeat_logs: true },
    // Only this member's etcd. The others refuse that of a replaced member, which can therefore never vote or lead again.
    etcd3: {
      hosts: [`127.0.0.1:${MEMBER_PORTS.etcd}`],
      use_proxies: true,
      protocol: 'https',
      cacert: MEMBER.authority,
      cert: MEMBER.certificate,
      key: MEMBER.key,
    },
    restapi: { listen: api, connect_address: api, ...identity, cafile: MEMBER.authority, verify_client: 'required', allowlist: networks },
    ctl: { ...identity, cacert: MEMBER.authority },
    watchdog:
      watchdog === 'none'
        ? { mode: 'off' }
        : { mode: 'required', device: watchdog, safety_margin: WATCHDOG_MARGIN_SECONDS, ...(isPipe && { driver: 'testing' }) },
    ...(createsStore && { bootstrap: BOOTSTRAP }),
    postgresql: {
      listen: `127.0.0.1,${store}`,
      connect_address: store,
      data_dir: MEMBER.store,
      bin_dir: `${MEMBER_PROGRAMS}/bin`,
      pgpass: `${MEMBER.state}/pgpass`,
      authentication: { superuser: login, replication: login },
      custom_conf: FALLBACK_FILE,
      parameters: PARAMETERS,
      pg_hba: ['127.0.0.1/32', ...networks].map((network) => `hostssl all,replication ${STORE_USER} ${network} scram-sha-256 clientcert=verify-ca`),
      basebackup: { checkpoint: 'fast' },
      // What a former leader alone has was never acknowledged.
      remove_data_directory_on_rewind_failure: true,
      remove_data_directory_on_diverged_timelines: true,
    },
  };
};
