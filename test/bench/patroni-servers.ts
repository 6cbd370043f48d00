// The usual alternative to Holdfast: Patroni, etcd and HAProxy on each of three servers, at their tightest settings and without TLS or passwords.
// It borrows the members' programs, and manages the same build of PostgreSQL as Holdfast did.
import { MEMBER_PROGRAMS } from '@holdfast/infra/member';
import { allEnded } from '@holdfast/infra/waiting';
import { holdsSoon } from '../support/holds-soon.js';
import { VERSIONS } from '../support/ssh-cluster.js';
import type { SshContainers } from '../support/ssh-containers.js';

export const UNIT_PREFIX = 'peer-';
const HOME = '/var/lib/postgresql';
const PORTS = { etcd: 2379, etcdPeer: 2380, patroni: 8008, postgresql: 15_432, proxy: 15_000 } as const;
const WAIT_MS = 240_000;
const ANSWER_MS = 1_000;

interface EtcdStatus {
  readonly header: { readonly member_id: string };
  readonly leader: string;
}

const ask = async <T>(address: string, port: number, path: string, body?: object, method = body ? 'POST' : 'GET'): Promise<T> => {
  const signal = AbortSignal.timeout(ANSWER_MS);
  const response = await fetch(`http://${address}:${port}${path}`, { method, signal, ...(body && { body: JSON.stringify(body) }) });
  if (!response.ok) throw new Error(`${address}${path}: ${response.status} ${await response.text()}`);
  return (await response.json()) as T;
};

export class PatroniServers {
  constructor(
    private readonly containers: SshContainers,
    private readonly addresses: readonly string[],
  ) {}

  async install(): Promise<void> {
    await allEnded(this.addresses.map((address) => this.installOn(address)));
  }

  /** Through this server's HAProxy. */
  urlAt(address: string): string {
    return `postgresql://postgres@${address}:${PORTS.proxy}/postgres`;
  }

  /** Waits until both replicas count in the quorum, and returns the primary's address. */
  async whole(): Promise<string> {
    let primary = '';
    await this.soon(async () => {
      const views = this.addresses.map((address) => ask<{ members: Record<string, string>[] }>(address, PORTS.patroni, '/cluster'));
      for (const { members } of await Promise.all(views)) {
        const states = members.map(({ role, state }) => `${role} ${state}`).sort();
        if (states.join() !== 'leader running,quorum_standby streaming,quorum_standby streaming') throw new Error(`Patroni is not whole: ${states.join()}`);
        primary = members.find(({ role }) => role === 'leader')?.['host'] ?? '';
      }
      // The keys of a server that has just returned may be from before its loss.
      await Promise.all(this.addresses.map((address) => ask(address, PORTS.patroni, '/health')));
    });
    return primary;
  }

  moveEtcdLeader(address: string): Promise<void> {
    return this.soon(async () => {
      const statusOf = (server: string): Promise<EtcdStatus> => ask(server, PORTS.etcd, '/v3/maintenance/status', {});
      const { header, leader } = await statusOf(address);
      const ids = await Promise.all(this.addresses.map(async (server) => (await statusOf(server)).header.member_id));
      await ask(this.addresses[ids.indexOf(leader)] ?? address, PORTS.etcd, '/v3/maintenance/transfer-leadership', { targetID: header.member_id });
    });
  }

  /** A request to Patroni's API that must write to etcd. */
  async change(address: string): Promise<void> {
    await ask(address, PORTS.patroni, '/config', { changed_at: Date.now() }, 'PATCH');
  }

  private async soon(assertions: () => Promise<void>): Promise<void> {
    try {
      await holdsSoon(assertions, WAIT_MS);
    } catch (cause) {
      const logs = this.addresses.map((address) => this.containers.inside(address, 'journalctl', '-n', '30', '--unit', `${UNIT_PREFIX}*`).catch(String));
      throw new Error([String(cause), ...(await Promise.all(logs))].join('\n---\n'), { cause });
    }
  }

  private async installOn(address: string): Promise<void> {
    const parts = [
      ['etcd', 'etcd --config-file', JSON.stringify(etcdSettings(address, this.addresses))],
      ['patroni', 'python -I -m patroni', JSON.stringify(patroniSettings(address))],
      ['haproxy', 'haproxy -db -f', proxySettings(this.addresses)],
    ] as const;
    const write = (path: string, text: string) => this.containers.inside(address, 'sh', '-c', 'printf "%s\\n" "$1" > "$0"', path, text);
    for (const [name, command, settings] of parts) {
      const [unit, file] = [`${UNIT_PREFIX}${name}.service`, `${HOME}/${name}.conf`];
      const service = ['User=postgres', `ExecStart=${MEMBER_PROGRAMS}/bin/${command} ${file}`, 'Restart=always', 'RestartSec=1'];
      await write(file, settings);
      await write(`/etc/systemd/system/${unit}`, ['[Service]', ...service, '[Install]', 'WantedBy=multi-user.target'].join('\n'));
      await this.containers.inside(address, 'systemctl', 'enable', '--now', unit);
    }
  }
}

const nameOf = (address: string): string => `server_${address.replaceAll('.', '_')}`;

const etcdSettings = (address: string, all: readonly string[]): object => ({
  name: nameOf(address),
  'data-dir': `${HOME}/etcd`,
  'listen-client-urls': `http://${address}:${PORTS.etcd}`,
  'advertise-client-urls': `http://${address}:${PORTS.etcd}`,
  'listen-peer-urls': `http://${address}:${PORTS.etcdPeer}`,
  'initial-advertise-peer-urls': `http://${address}:${PORTS.etcdPeer}`,
  'initial-cluster': all.map((each) => `${nameOf(each)}=http://${each}:${PORTS.etcdPeer}`).join(),
  'enable-grpc-gateway': true,
  'log-level': 'warn',
});

/** Quorum mode and failsafe mode keep the loss of a replica or of etcd's leader from pausing writes. No time is lost on another server's etcd. */
const patroniSettings = (address: string): object => ({
  scope: 'bench',
  name: nameOf(address),
  etcd3: { hosts: [`${address}:${PORTS.etcd}`], use_proxies: true },
  restapi: { listen: `${address}:${PORTS.patroni}`, connect_address: `${address}:${PORTS.patroni}` },
  watchdog: { mode: 'off' },
  bootstrap: {
    // Only the `ttl` decides when a lost primary is replaced. A shorter `retry_timeout` could demote a primary during etcd's election.
    dcs: { ttl: 20, loop_wait: 1, retry_timeout: 9, synchronous_mode: 'quorum', failsafe_mode: true, postgresql: { use_pg_rewind: true } },
    initdb: ['data-checksums'],
  },
  postgresql: {
    listen: `${address}:${PORTS.postgresql}`,
    connect_address: `${address}:${PORTS.postgresql}`,
    bin_dir: `/usr/lib/postgresql/${VERSIONS['postgresql']}/bin`,
    data_dir: `${HOME}/data`,
    authentication: { superuser: { username: 'postgres' }, replication: { username: 'replicator' } },
    parameters: { unix_socket_directories: '', wal_retrieve_retry_interval: '100ms' },
    pg_hba: ['host all,replication all samenet trust'],
    basebackup: { checkpoint: 'fast' },
  },
});

const proxySettings = (all: readonly string[]): string =>
  [
    ...['global', 'maxconn 100', 'nbthread 1', 'listen primary', `bind :${PORTS.proxy}`, 'mode tcp', 'option httpchk OPTIONS /primary'],
    ...['timeout connect 1s', 'timeout check 3s', 'timeout client 1h', 'timeout server 1h'],
    `default-server check port ${PORTS.patroni} inter 1s downinter 250ms fall 3 rise 1 on-marked-down shutdown-sessions`,
    ...all.map((address) => `server ${nameOf(address)} ${address}:${PORTS.postgresql}`),
  ].join('\n');
