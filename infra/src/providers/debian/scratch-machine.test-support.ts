import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { readScript } from '../../scripts/index.js';

const OWN_PATHS = /\/var\/lib\/holdfast|\/run\/(?:holdfast|systemd)|\/etc\/systemd|\/proc\/uptime|\/sys\/fs\/cgroup/g;

export interface Started {
  readonly child: ChildProcessWithoutNullStreams;
  readonly said: { stdout: string; stderr: string };
  readonly ended: Promise<{ code: number | null; stdout: string; stderr: string }>;
}

export const until = async (holds: () => boolean): Promise<void> => {
  while (!holds()) await delay(5, undefined, { ref: false });
};

/** Runs a machine's Perl programs without root. Their files and their clock are in a temporary folder, and systemd's programs and nft are stand-ins. */
export class ScratchMachine {
  readonly root: string = mkdtempSync(join(tmpdir(), 'hf-'));
  readonly env = { PATH: `${this.root}/bin:/usr/bin:/bin`, ROOT: this.root };
  private readonly started: Started[] = [];

  constructor() {
    for (const folder of ['var/lib/holdfast', 'run/systemd', 'etc/systemd/system/multi-user.target.wants'])
      mkdirSync(join(this.root, folder), { recursive: true });
    for (const name of ['systemctl', 'systemd-run', 'nft', 'sync']) this.standIn(name, '');
    this.setClock(100);
  }

  /** Its calls are listed in /calls. */
  standIn(name: string, shell: string): void {
    this.write(`/bin/${name}`, `#!/bin/sh\necho "${name} $*" >> "$ROOT/calls"\n${shell}\n`);
  }

  install(name: string, adapt = (text: string): string => text): void {
    this.write(name, adapt(readScript(import.meta.url, `scripts/${name}`).replaceAll(OWN_PATHS, `${this.root}$&`)));
  }

  setClock(seconds: number): void {
    this.write('/proc/uptime', `${seconds} 0\n`);
  }

  write(path: string, text: string): void {
    const file = join(this.root, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(`${file}.draft`, text, { mode: 0o755 });
    renameSync(`${file}.draft`, file);
  }

  read(path: string): string | undefined {
    return existsSync(join(this.root, path)) ? readFileSync(join(this.root, path), 'utf8') : undefined;
  }

  start(name: string, ...args: string[]): Started {
    const child = spawn('perl', [join(this.root, name), ...args], { env: this.env });
    const said = { stdout: '', stderr: '' };
    for (const stream of ['stdout', 'stderr'] as const) child[stream].on('data', (piece: Buffer) => (said[stream] += piece.toString()));
    const started = { child, said, ended: once(child, 'close').then(() => ({ code: child.exitCode, ...said })) };
    this.started.push(started);
    return started;
  }

  async remove(): Promise<void> {
    for (const { child } of this.started) child.kill('SIGKILL');
    await Promise.all(this.started.map(({ ended }) => ended));
    rmSync(this.root, { recursive: true });
  }
}
