import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { installMissing } from './debian-packages.js';

const running = new Set<LogicalConsumer>();

/** pg_recvlogical on a slot with the plugin test_decoding. It reconnects by itself, every five seconds. */
export class LogicalConsumer {
  private readonly folder = mkdtempSync(join(tmpdir(), 'consumer-'));
  private readonly child: ChildProcess;
  private readonly ended: Promise<unknown>;

  private constructor(url: string, slot: string, more: readonly string[]) {
    const target = new URL(url);
    const env = { ...process.env, PGPASSWORD: decodeURIComponent(target.password) };
    target.password = '';
    const [changes, log] = ['changes', 'log'].map((name) => openSync(join(this.folder, name), 'a')) as [number, number];
    const argv = ['--dbname', target.href, '--slot', slot, ...more, '--start', '--file=-', '--fsync-interval=1', '--status-interval=1', '--no-password'];
    this.child = spawn('pg_recvlogical', argv, { env, stdio: ['ignore', changes, log] });
    this.ended = once(this.child, 'exit');
    [changes, log].forEach(closeSync);
    running.add(this);
  }

  /** @param more such as `--create-slot` */
  static async start(url: string, slot: string, ...more: readonly string[]): Promise<LogicalConsumer> {
    await installMissing({ pg_recvlogical: 'postgresql-client' });
    return new LogicalConsumer(url, slot, more);
  }

  static async stopAll(): Promise<void> {
    await Promise.all([...running].map((consumer) => consumer.stop()));
  }

  /** The ids of the rows whose insertion it has received. */
  inserted(table: string): Set<number> {
    const found = readFileSync(join(this.folder, 'changes'), 'utf8').matchAll(new RegExp(`^table public\\.${table}: INSERT: id\\[\\w+\\]:(\\d+)`, 'gm'));
    return new Set([...found].map(([, id]) => Number(id)));
  }

  log(): string {
    return readFileSync(join(this.folder, 'log'), 'utf8');
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.child.kill(signal);
  }

  async stop(): Promise<void> {
    running.delete(this);
    this.child.kill('SIGKILL');
    await this.ended;
    rmSync(this.folder, { recursive: true, force: true });
  }
}
