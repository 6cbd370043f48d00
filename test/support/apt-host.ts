import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { TransportCommand } from '@holdfast/infra/providers/debian';
import { readScript } from '@holdfast/infra/scripts';
import type { Job, MachineRunner } from '../../infra/src/providers/debian/machine-runner.js';
import type { SshTransport } from '../../infra/src/providers/ssh/ssh-transport.js';
import { writeWithFolder } from './apt-repository.js';

export const REMOVE_SOURCES = `${readScript(import.meta.url, '../../infra/src/providers/debian/scripts/removal.sh')}remove_sources`;

const FOLDERS = ['etc/apt', 'var/lib', 'var/cache/apt', 'var/log', 'usr/sbin'];
const ENTER = `for path in ${FOLDERS.join(' ')} etc/os-release proc/cpuinfo; do mount --bind "$0/$path" "/$path" || exit 99; done; exec "$@"`;
const SETTINGS = 'APT::Sandbox::User "root";\nAcquire::Retries::Delay "false";\nAcquire::http::Timeout "2";\nAcquire::Languages "none";\n';
const installed = (name: string): string =>
  `Package: ${name}\nStatus: install ok installed\nVersion: 2\nArchitecture: all\nMaintainer: Test <test@example.test>\nDescription: present\n\n`;

/** This computer's apt, dpkg and gpg in a mount namespace, where they see a Debian without package lists and with only the given source. */
export class AptHost {
  readonly runner = { machineId: 'm-1', run: (job: Job) => this.run(job) } as MachineRunner;
  readonly transport = { exec: (job: TransportCommand) => this.run(job), execAsUser: (job: TransportCommand) => this.run(job) } as SshTransport;

  constructor(
    private readonly root: string,
    own: { readonly source: string; readonly key: string; readonly release: string },
  ) {
    const inner = ['etc/apt/sources.list.d', 'etc/apt/preferences.d', 'etc/apt/keyrings', 'var/lib/apt/lists', 'var/lib/dpkg/updates', 'var/log/apt'];
    for (const folder of [...FOLDERS, ...inner]) mkdirSync(join(root, folder), { recursive: true });
    this.write('etc/os-release', `ID=debian\nVERSION_CODENAME=${own.release}\n`);
    this.write('proc/cpuinfo', 'flags\t\t: sse4_2 avx avx2 bmi2 fma\n');
    this.write('etc/apt/apt.conf.d/test', SETTINGS);
    this.write('etc/apt/trusted.gpg.d/own.asc', own.key);
    this.write('etc/apt/sources.list', `${own.source}\n`);
    this.write('var/lib/dpkg/status', installed('gpg') + installed('ca-certificates'));
    for (const name of ['gpg', 'ca-certificates']) this.write(`var/lib/dpkg/info/${name}.list`, '');
    // dpkg insists on them.
    for (const program of ['ldconfig', 'start-stop-daemon']) copyFileSync(`/usr/sbin/${program}`, join(root, 'usr/sbin', program));
  }

  write(path: string, content: string): void {
    writeWithFolder(join(this.root, path), content);
  }

  /** Names of the sources, keys and package lists that match. */
  aptFiles(pattern: RegExp): readonly string[] {
    const names = ['etc/apt', 'var/lib/apt'].flatMap((folder) => readdirSync(join(this.root, folder), { recursive: true, encoding: 'utf8' }));
    return names.filter((name) => pattern.test(name)).sort();
  }

  /** Returns what the script prints. Throws if it fails. */
  async shell(script: string): Promise<string> {
    let said = '';
    const exitCode = await this.run({ argv: ['sh', '-c', script], onOutput: (_, piece) => void (said += Buffer.from(piece).toString()) });
    if (exitCode !== 0) throw new Error(`${script} ended with ${exitCode}: ${said}`);
    return said;
  }

  private async run({ argv, env, onOutput }: Pick<Job, 'argv' | 'env' | 'onOutput'>): Promise<number> {
    const child = spawn('unshare', ['--map-root-user', '--mount', 'sh', '-c', ENTER, this.root, ...argv], {
      env: { PATH: '/usr/sbin:/usr/bin', ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    for (const stream of ['stdout', 'stderr'] as const) child[stream].on('data', (piece: Buffer) => void onOutput?.(stream, piece));
    const [exitCode] = (await once(child, 'close')) as [number | null];
    return exitCode ?? 128;
  }
}
