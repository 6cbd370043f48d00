import { execFile, spawn } from 'node:child_process';
import { chownSync, closeSync, existsSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { installFolder, unpackPackage, unprivilegedUser } from '@holdfast/infra/toolchain';
import { Client } from 'pg';
import { pipCommand } from '../../infra/src/toolchain/python-wheels.js';
import { startWriter, type WriteReport } from '../../services/cli/src/demo/write-gap.js';
import { awaitWrites, PATIENCE_MS } from '../chaos/failover-rounds.js';
import { eventually } from '../support/api-client.js';
import { installMissing } from '../support/debian-packages.js';
import { toolsDirectory } from '../support/event-store-server.js';
import { freePort, freePorts } from '../support/free-ports.js';
import { processesNaming } from '../support/leftovers.js';
import { signalAll } from '../support/signal-all.js';

const execute = promisify(execFile);
const HOST = '127.0.0.1';
/** Debian 12 has pg_auto_failover for this version. */
const POSTGRESQL = '/usr/lib/postgresql/15/bin';
const PATRONI_VERSION = '4.1.6';
const PATRONI = join(toolsDirectory(), `patroni-${PATRONI_VERSION}`);
/** The one on the PATH may lie where the servers' account cannot read. */
const PYTHON = '/usr/bin/python3';
const ETCD = join(toolsDirectory(), 'etcd');
const LOOK_MS = 500;

type Argv = readonly [string, ...string[]];

/** Needs root for pg_auto_failover, which is an extension of Debian's PostgreSQL. The others go into the folder of tools. */
export const installPeers = async (say: (line: string) => void): Promise<void> => {
  const extension = join(POSTGRESQL, '../lib/pgautofailover.so');
  await installMissing({ pg_autoctl: 'pg-auto-failover-cli', ...(existsSync(extension) ? {} : { [extension]: 'postgresql-15-auto-failover' }) });
  await installFolder(ETCD, 'usr/bin/etcd', async (made, scratch) => void (await unpackPackage('etcd-server', made, scratch, say)));
  await installFolder(PATRONI, 'bin/patroni', async (made, scratch) => {
    const [program, ...argv] = await pipCommand(scratch, say);
    await execute(program, [...argv, '--python', PYTHON, 'install', '--quiet', '--target', made, `patroni[etcd3,psycopg2-binary]==${PATRONI_VERSION}`]);
  });
};

/** Three synchronous nodes of PostgreSQL under another failover manager. A machine is a folder, named by its port, and the processes that run in it. */
export abstract class PeerCluster {
  private readonly user = unprivilegedUser();
  private readonly root = this.owned(mkdtempSync(join(tmpdir(), 'holdfast-peer-')));
  private readonly agents = new Map<number, Argv>();
  private ports: readonly number[] = [];

  /** @param cycleMs how often the manager looks at its nodes */
  constructor(
    private readonly cycleMs: number,
    protected readonly timings: Readonly<Record<string, number>> = {},
  ) {}

  protected abstract create(ports: readonly number[]): Promise<void>;
  /** Returns the primary's port once the manager is ready for another failover, with both replicas following. */
  protected abstract settledPrimary(): Promise<number | undefined>;

  async deploy(): Promise<void> {
    this.ports = await freePorts(3);
    await this.create(this.ports);
  }

  /** The client tries the nodes in turn, as with a multi-host URL: no proxy's health check adds to the gap. */
  async crashPrimary(kind: 'process' | 'machine'): Promise<WriteReport> {
    await this.until('the cluster is whole', () => this.settledPrimary());
    // The manager has just looked: a crash now would always be its worst case.
    await delay(Math.random() * this.cycleMs);
    const primary = await this.until('the cluster is whole', () => this.settledPrimary());
    let turn = 0;
    const writer = await startWriter({ url: () => `postgresql://postgres@${HOST}:${this.ports[(turn += 1) % this.ports.length]}/postgres` });
    try {
      await awaitWrites(writer);
      if (kind === 'machine') killAllIn(this.folderOf(primary));
      else signalAll(processesNaming(this.folderOf(primary)).filter((line) => /^\d+ \S*postgres[: ]/.test(line)), 'SIGKILL');
      await awaitWrites(writer);
    } finally {
      await writer.stop();
    }
    if (kind === 'machine') this.start(primary, this.agents.get(primary) as Argv);
    return writer.stop();
  }

  async remove(): Promise<void> {
    killAllIn(this.root);
    rmSync(this.root, { recursive: true, force: true, maxRetries: 5 });
  }

  protected folderOf(port: number): string {
    const folder = join(this.root, String(port));
    mkdirSync(folder, { recursive: true });
    return this.owned(folder);
  }

  protected start(port: number, argv: Argv): void {
    this.agents.set(port, argv);
    const log = openSync(join(this.folderOf(port), 'log'), 'a');
    spawn(argv[0], argv.slice(1), { ...this.optionsOf(port), stdio: ['ignore', log, log] }).unref();
    closeSync(log);
  }

  protected async run(port: number, [program, ...argv]: Argv): Promise<void> {
    await execute(program, argv, { ...this.optionsOf(port), timeout: PATIENCE_MS });
  }

  protected async until<T>(what: string, attempt: () => Promise<T | undefined>): Promise<T> {
    try {
      return await eventually(what, PATIENCE_MS, () => delay(LOOK_MS).then(attempt));
    } catch (cause) {
      const logs = [...this.agents.keys()].map((port) => readFileSync(join(this.folderOf(port), 'log'), 'utf8').slice(-1000));
      throw new Error([String(cause), ...logs].join('\n---\n'), { cause });
    }
  }

  private optionsOf(port: number): { cwd: string; env: NodeJS.ProcessEnv } {
    const cwd = this.folderOf(port);
    const env = { PATH: `${POSTGRESQL}:${process.env['PATH']}`, HOME: cwd, XDG_RUNTIME_DIR: cwd, PG_REGRESS_SOCK_DIR: cwd, PGHOST: cwd, PGDATA: join(cwd, 'data'), PYTHONPATH: PATRONI };
    return { cwd, env, ...this.user };
  }

  private owned(path: string): string {
    if (this.user !== undefined) chownSync(path, this.user.uid, this.user.gid);
    return path;
  }
}

/** Stopped first, so that an agent cannot react to the death of its server. */
const killAllIn = (folder: string): void => {
  for (const signal of ['SIGSTOP', 'SIGKILL'] as const) signalAll(processesNaming(folder), signal);
};

class Patroni extends PeerCluster {
  private api = '';

  protected async create(ports: readonly number[]): Promise<void> {
    const [etcd = 0, etcdPeer = 0] = await freePorts(2);
    const url = `http://${HOST}:${etcd}`;
    this.start(etcd, [join(ETCD, 'usr/bin/etcd'), '--listen-client-urls', url, '--advertise-client-urls', url, '--listen-peer-urls', `http://${HOST}:${etcdPeer}`]);
    await this.until('etcd answers', async () => (await fetch(`${url}/health`)).ok || undefined);
    for (const port of ports) {
      const folder = this.folderOf(port);
      this.api = `${HOST}:${await freePort()}`;
      const configuration = {
        scope: 'bench',
        name: `node${port}`,
        etcd3: { host: `${HOST}:${etcd}` },
        restapi: { listen: this.api, connect_address: this.api },
        watchdog: { mode: 'off' },
        bootstrap: { dcs: { ...this.timings, synchronous_mode: true, postgresql: { use_pg_rewind: true } }, initdb: ['data-checksums'] },
        postgresql: {
          listen: `${HOST}:${port}`,
          connect_address: `${HOST}:${port}`,
          data_dir: join(folder, 'data'),
          authentication: { superuser: { username: 'postgres' }, replication: { username: 'replicator' } },
          parameters: { unix_socket_directories: folder },
          basebackup: { checkpoint: 'fast' },
        },
      };
      writeFileSync(join(folder, 'patroni.yml'), JSON.stringify(configuration));
      this.start(port, [join(PATRONI, 'bin/patroni'), 'patroni.yml']);
    }
  }

  protected async settledPrimary(): Promise<number | undefined> {
    const { members } = (await (await fetch(`http://${this.api}/cluster`)).json()) as { members: { role: string; state: string; port: number }[] };
    const isWhole = members.map(({ role, state }) => `${role} ${state}`).sort().join() === 'leader running,replica streaming,sync_standby streaming';
    return isWhole ? members.find(({ role }) => role === 'leader')?.port : undefined;
  }
}

class PgAutoFailover extends PeerCluster {
  private monitor = '';

  protected async create(ports: readonly number[]): Promise<void> {
    const common = (port: number): string[] => ['--pgport', String(port), '--pgctl', join(POSTGRESQL, 'pg_ctl'), '--hostname', HOST, '--listen', HOST, '--auth', 'trust', '--no-ssl'];
    const psql = (port: number, sql: string): Promise<true> => this.until(sql, () => this.run(port, ['psql', '-h', HOST, '-p', String(port), '-d', 'postgres', '-c', sql]).then(() => true));
    const monitor = await freePort();
    this.monitor = `postgresql://autoctl_node@${HOST}:${monitor}/pg_auto_failover`;
    await this.run(monitor, ['pg_autoctl', 'create', 'monitor', ...common(monitor)]);
    writeFileSync(join(this.folderOf(monitor), 'data', 'postgresql.auto.conf'), Object.entries(this.timings).map(([name, value]) => `pgautofailover.${name} = ${value}\n`).join(''));
    this.start(monitor, ['pg_autoctl', 'run']);
    await psql(monitor, 'select');
    for (const port of ports) {
      await this.run(port, ['pg_autoctl', 'create', 'postgres', ...common(port), '--monitor', this.monitor]);
      this.start(port, ['pg_autoctl', 'run']);
      if (port === ports[0]) await psql(port, 'create role postgres superuser login');
    }
  }

  protected async settledPrimary(): Promise<number | undefined> {
    const client = new Client(this.monitor);
    await client.connect();
    const { rows } = await client
      .query<{ port: number; state: string }>('select nodeport as port, reportedstate::text as state from pgautofailover.node where reportedstate = goalstate and health = 1 order by 2')
      .finally(() => client.end());
    return rows.map(({ state }) => state).join() === 'primary,secondary,secondary' ? rows[0]?.port : undefined;
  }
}

export const PEERS: Readonly<Record<string, () => PeerCluster>> = {
  'Patroni, default': () => new Patroni(10_000),
  // The least values that Patroni accepts.
  'Patroni, tightest': () => new Patroni(1_000, { ttl: 20, loop_wait: 1, retry_timeout: 3 }),
  'pg_auto_failover, default': () => new PgAutoFailover(5_000),
  // Its nodes report once a second, which limits how soon one can be missed.
  'pg_auto_failover, tuned': () =>
    new PgAutoFailover(1_000, { health_check_period: 500, health_check_timeout: 500, health_check_max_retries: 1, health_check_retry_delay: 200, node_considered_unhealthy_timeout: 2_000, primary_demote_timeout: 2_000 }),
};
