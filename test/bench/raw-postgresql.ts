import { spawn } from 'node:child_process';
import { chmod, chown, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join, resolve as resolvePath } from 'node:path';
import { text } from 'node:stream/consumers';
import { DEFAULT_PLAN, findPlan, type Identity } from '@holdfast/domain';
import { X509Issuer } from '@holdfast/infra/certificates';
import { findSoftware, locateHaproxy, unprivilegedUser } from '@holdfast/infra/toolchain';
import { Client } from 'pg';
import { renderMainConfig, renderSharedConfig, STANDBY_CONFIG } from '../../engines/src/postgresql/configuration.js';
import { OVERLAY } from '../../engines/src/postgresql/extensions/overlay-script.js';
import { toolsDirectory } from '../support/event-store-server.js';
import { ACCOUNTS, EXTENSIONS_SCRIPT, PASSWORD, prepareDatabases } from './raw-postgresql-setup.js';
import { switchOver } from './raw-switchover.js';

interface RawNode {
  readonly name: string;
  readonly host: string;
  readonly directory: string;
}

const PORT = 5432;
const LOCALE = ['-E', 'UTF8', '--locale=C', '--lc-ctype=C.UTF-8', '--locale-provider=builtin', '--builtin-locale=C.UTF-8'];
const DISK_BYTES = 50 * 1024 ** 3;
/** HAProxy's places for replicas. */
const READERS_MAX = 8;

const validity = (): { issuedAt: Date; expiresAt: Date } => ({ issuedAt: new Date(), expiresAt: new Date(Date.now() + 24 * 60 * 60_000) });

/**
 * What a script of raw commands does for the same cluster: certificates, initdb, the extensions' files, postgres with Holdfast's settings (TLS and
 * archive_mode among them), users and their rights, pg_basebackup (replicas at once), HAProxy. It is the yardstick of the benchmarks: no facts, and no
 * retries.
 */
export class RawPostgresql {
  private readonly nodes: RawNode[] = [];
  private readonly haproxies: number[] = [];
  private readonly issuer = new X509Issuer();
  private authority: Identity = { key: '', certificate: '' };
  private archiveMode = 'on';

  private constructor(
    private readonly root: string,
    private readonly programs: string,
    private readonly haproxy: string,
    private readonly user: { uid: number; gid: number } | undefined,
  ) {}

  /** Nothing runs yet. The programs are those that Holdfast uses. */
  static async make(): Promise<RawPostgresql> {
    const [{ binDirectory: programs }, haproxy] = [await findSoftware('postgresql', '18', toolsDirectory()), locateHaproxy(toolsDirectory())];
    if (haproxy === undefined) throw new Error('HAProxy is not installed. Run ./holdfast doctor.');
    const root = await mkdtemp(join(tmpdir(), 'holdfast-raw-'));
    await chmod(root, 0o755);
    return new RawPostgresql(root, programs, haproxy, unprivilegedUser());
  }

  get primaryHost(): string {
    return this.node(0).host;
  }

  async deploy(count: number, archiveMode: 'on' | 'off' = 'on'): Promise<void> {
    this.archiveMode = archiveMode;
    this.authority = await this.issuer.makeAuthority({ name: 'raw', ...validity() });
    await this.write(this.authorityFile, this.authority.certificate);
    const primary = await this.addDirectory();
    const passwordFile = join(this.root, 'password');
    await writeFile(passwordFile, PASSWORD, { mode: 0o644 });
    const options = ['-D', primary.directory, '-U', 'postgres', '-A', 'scram-sha-256', ...LOCALE, '-k', `--pwfile=${passwordFile}`];
    await Promise.all([this.run('initdb', options), this.makeExtensionFiles(primary)]);
    await this.start(primary);
    await prepareDatabases((database, work) => this.withClient(primary.host, work, database));
    const replicas = await Promise.all(Array.from({ length: count - 1 }, () => this.addDirectory()));
    await Promise.all(replicas.map((replica) => this.join(replica)));
    await this.openEndpoint();
  }

  async addNode(): Promise<void> {
    const replica = await this.addDirectory();
    await this.join(replica);
    await writeFile(this.haproxyConfig, this.renderEndpoint());
    await this.tellEndpoint(`set server ro/${replica.name} state ready`);
  }

  /** Takes the youngest replica away, with all that is its own. */
  async removeNode(): Promise<void> {
    const last = this.nodes.pop();
    if (last === undefined || this.nodes.length === 0) throw new Error('There is no replica to remove.');
    await this.tellEndpoint(`set server ro/${last.name} state maint`);
    await this.run('pg_ctl', ['-s', '-w', '-D', last.directory, '-m', 'fast', 'stop']);
    await this.sql(this.node(0), `select pg_drop_replication_slot('${last.name}')`);
    for (const folder of [last.directory, join(this.root, last.name)]) await rm(folder, { recursive: true, force: true });
  }

  /** Stops the primary of three nodes, and promotes the first replica. */
  promote(): Promise<void> {
    const pidFile = join(this.node(0).directory, 'postmaster.pid');
    const on = (index: number, work: (client: Client) => Promise<void>): Promise<void> => this.withClient(this.node(index).host, work);
    return on(0, (primary) => on(1, (candidate) => on(2, (other) => switchOver({ primary, replicas: [candidate, other], pidFile }))));
  }

  url(index: number): string {
    return `postgresql://app:${PASSWORD}@${this.node(index).host}:${PORT}/app?sslmode=verify-full&sslrootcert=${this.authorityFile}`;
  }

  async remove(): Promise<void> {
    for (const pid of this.haproxies) process.kill(pid, 'SIGKILL');
    await Promise.all(this.nodes.map((node) => this.run('pg_ctl', ['-s', '-w', '-D', node.directory, '-m', 'immediate', 'stop']).catch(() => undefined)));
    await rm(this.root, { recursive: true, force: true });
  }

  private async join(replica: RawNode): Promise<void> {
    const primary = this.node(0);
    const slot = replica.name;
    const tls = `sslmode=verify-full sslrootcert=${this.authorityFile}`;
    const conninfo = `host=${primary.host} port=${PORT} user=${ACCOUNTS.replication.user} password=${PASSWORD} application_name=${slot} ${tls}`;
    const options = ['-d', conninfo, '-D', replica.directory, '-X', 'stream', '-c', 'fast', '-C', '-S', slot];
    await Promise.all([this.run('pg_basebackup', options), this.makeExtensionFiles(replica)]);
    const lines = `primary_conninfo='${conninfo}'\nprimary_slot_name='${slot}'\n`;
    await this.write(join(replica.directory, 'postgresql.auto.conf'), lines + STANDBY_CONFIG);
    await this.write(join(replica.directory, 'standby.signal'), '');
    await this.start(replica);
    const caughtUp = `select 1 from pg_stat_replication where application_name = '${slot}' and state = 'streaming' and replay_lsn = sent_lsn`;
    await this.withClient(primary.host, async (client) => {
      while ((await client.query(caughtUp)).rowCount === 0) await new Promise((resolve) => setTimeout(resolve, 10));
    });
  }

  private async makeExtensionFiles({ name }: RawNode): Promise<void> {
    const script = join(this.root, name, OVERLAY.script);
    await mkdir(dirname(script), { recursive: true });
    if (this.user !== undefined) await chown(dirname(script), this.user.uid, this.user.gid);
    await this.write(script, EXTENSIONS_SCRIPT);
    await this.run('/bin/bash', [script, 'refresh', join(this.programs, 'postgres')]);
  }

  private get authorityFile(): string {
    return join(this.root, 'authority.pem');
  }

  private get haproxyConfig(): string {
    return join(this.root, 'haproxy.cfg');
  }

  private renderEndpoint(): string {
    const reader = (number: number): string => `  server raw${number} ${this.network}.${number}:${PORT} check${number > this.nodes.length ? ' disabled' : ''}`;
    return [
      'global', `  stats socket ${join(this.root, 'haproxy.sock')} level admin`,
      'defaults', '  mode tcp', '  timeout connect 5s', '  timeout client 1h', '  timeout server 1h',
      'listen rw', `  bind ${this.endpointHost}:${PORT}`, `  server primary ${this.primaryHost}:${PORT}`,
      'listen ro', `  bind ${this.endpointHost}:${PORT + 1}`, ...Array.from({ length: READERS_MAX }, (_, index) => reader(index + 2)), '',
    ].join('\n');
  }

  private async tellEndpoint(command: string): Promise<void> {
    const answer = (await text(connect(join(this.root, 'haproxy.sock')).end(`${command}\n`))).trim();
    if (answer !== '') throw new Error(`HAProxy refused ${command}: ${answer}`);
  }

  private async openEndpoint(): Promise<void> {
    const config = this.haproxyConfig;
    await writeFile(config, this.renderEndpoint());
    const child = spawn(this.haproxy, ['-f', config], { detached: true, stdio: 'ignore' });
    if (child.pid !== undefined) this.haproxies.push(child.pid);
    child.unref();
    for (;;) {
      if (await this.answers(this.endpointHost)) return;
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }

  /** Outside of what the `local` provider gives its machines. */
  private readonly network = `127.255.${Math.floor(Math.random() * 250)}`;
  private readonly endpointHost = `${this.network}.254`;

  private async answers(host: string): Promise<boolean> {
    try {
      await this.withClient(host, async () => undefined);
      return true;
    } catch {
      return false; // Not up yet: the caller asks again.
    }
  }

  private async addDirectory(): Promise<RawNode> {
    const index = this.nodes.length + 1;
    const node = { name: `raw${index}`, host: `${this.network}.${index}`, directory: join(this.root, `n${index}`) };
    this.nodes.push(node);
    await mkdir(node.directory, { mode: 0o700 });
    if (this.user !== undefined) await chown(node.directory, this.user.uid, this.user.gid);
    return node;
  }

  private async start(node: RawNode): Promise<void> {
    const inData = (name: string): string => join(node.directory, name);
    const { key, certificate } = await this.issuer.issue(this.authority, { name: node.name, addresses: [node.host, this.endpointHost], ...validity() });
    const includes = [join(this.root, node.name, OVERLAY.config)];
    const paths = { hbaPath: inData('pg_hba.conf'), identPath: inData('pg_ident.conf'), identityPath: inData('server.pem'), includes };
    const size = { memoryBytes: Number(findPlan(DEFAULT_PLAN)?.memoryBytes), diskTotalBytes: DISK_BYTES, diskFreeBytes: DISK_BYTES };
    await this.write(paths.identityPath, key + certificate);
    await this.write(inData('postgresql.conf'), renderMainConfig({ ...paths, ...size, preloaded: ['pg_stat_statements'] }) + renderSharedConfig());
    await this.write(paths.hbaPath, 'hostssl all all 127.0.0.0/8 scram-sha-256\nhostssl replication all 127.0.0.0/8 scram-sha-256\n');
    const options = `-p ${PORT} -c listen_addresses=${node.host} -c archive_mode=${this.archiveMode}`;
    await this.run('pg_ctl', ['-s', '-w', '-D', node.directory, '-l', join(node.directory, 'log'), '-o', options, 'start']);
  }

  private async write(path: string, content: string): Promise<void> {
    await writeFile(path, content, { mode: 0o600 });
    if (this.user !== undefined) await chown(path, this.user.uid, this.user.gid);
  }

  private sql(node: RawNode, ...statements: readonly string[]): Promise<void> {
    return this.withClient(node.host, async (client) => {
      for (const statement of statements) await client.query(statement);
    });
  }

  private async withClient(host: string, work: (client: Client) => Promise<void>, database = 'postgres'): Promise<void> {
    const client = new Client({ host, port: PORT, user: 'postgres', password: PASSWORD, database, ssl: { ca: this.authority.certificate, host } });
    await client.connect();
    try {
      await work(client);
    } finally {
      await client.end();
    }
  }

  private run(program: string, argv: readonly string[]): Promise<void> {
    return new Promise((resolve, reject) => {
      let output = '';
      // pg_ctl's server would keep a pipe open for as long as it runs: only what ends itself is listened to.
      const stderr = program === 'pg_ctl' ? 'ignore' : 'pipe';
      // libpq looks for a client certificate in the home directory, and the caller's may be closed to this user.
      const env = { ...process.env, HOME: this.root };
      const child = spawn(resolvePath(this.programs, program), [...argv], { stdio: ['ignore', 'ignore', stderr], cwd: this.root, env, ...this.user });
      child.stderr?.on('data', (piece: Buffer) => (output += piece.toString()));
      child.once('error', reject);
      child.once('close', (code) => (code === 0 ? resolve() : reject(new Error(`${program} ${argv.join(' ')} ended with ${code}. ${output}`))));
    });
  }

  private node(index: number): RawNode {
    const node = this.nodes[index];
    if (node === undefined) throw new Error(`The raw cluster has no node ${index}.`);
    return node;
  }
}
