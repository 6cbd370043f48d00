// Stands in for apt.postgresql.org, which tests never contact: a signed mirror whose packages hold real programs at the paths of the maker's.
// PostgreSQL is conda-forge's build, and PgBouncer that of Debian unstable.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findSoftware } from '@holdfast/infra/toolchain';
import { findCondaClient } from '../../infra/src/toolchain/conda.js';
import { AptPublisher, writeWithFolder } from '../support/apt-repository.js';
import { installMissing } from '../support/debian-packages.js';
import { toolsDirectory } from '../support/event-store-server.js';

export interface MakerMirror {
  /** The settings that make Holdfast use it. */
  readonly env: Readonly<Record<string, string>>;
  stop(): void;
}

const PORT = 8080;
const SERVE = `const [folder, address] = process.argv.slice(1);
require('node:http').createServer(({ url }, response) => {
  const file = require('node:fs').createReadStream(folder + url);
  file.once('error', () => response.writeHead(404).end()).pipe(response);
}).listen(${PORT}, address, () => console.log('listening'));`;

const fillPostgresql = (root: string): void => {
  const client = findCondaClient();
  if (client === undefined) throw new Error('The mirror needs micromamba, to make its package of PostgreSQL.');
  const place = '/usr/lib/postgresql/18';
  const options = ['--yes', '--copy', '--prefix', join(root, place), '--relocate-prefix', place, '--override-channels', '--channel', 'conda-forge'];
  execFileSync(client, ['create', ...options, 'postgresql=18'], { stdio: 'pipe', env: { ...process.env, MAMBA_REGISTER_ENVS: 'false' } });
  execFileSync('chmod', ['-R', 'a+rX', root]);
};

const fillPgbouncer = (binDirectory: string, root: string): void => {
  for (const folder of ['usr/lib', 'usr/sbin']) mkdirSync(join(root, folder), { recursive: true });
  execFileSync('cp', ['-a', join(binDirectory, '..'), join(root, 'usr/lib/pgbouncer')]);
  symlinkSync('/usr/lib/pgbouncer/bin/pgbouncer', join(root, 'usr/sbin/pgbouncer'));
};

/** Listens in the network of a container. */
export const startMakerMirror = async (container: { readonly address: string; readonly pid: number }): Promise<MakerMirror> => {
  await installMissing({ gpg: 'gpg', 'gpg-agent': 'gpg-agent' });
  const { binDirectory } = await findSoftware('pgbouncer', '1.26', toolsDirectory());
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-mirror-'));
  const publisher = new AptPublisher();
  const key = publisher.newKey('mirror');
  try {
    writeWithFolder(join(folder, 'key.asc'), publisher.publicKeys(key));
    publisher.publish(join(folder, 'apt.postgresql.org/pub/repos/apt'), 'bookworm-pgdg', key, {
      'postgresql-18': { version: '18.0-1', depends: 'postgresql-common, locales, tzdata', fill: fillPostgresql },
      pgbouncer: { version: '1.26.0-1', depends: 'postgresql-common', fill: (root) => fillPgbouncer(binDirectory, root) },
    });
  } finally {
    publisher.close();
  }
  const server = spawn('nsenter', ['--net', `--target=${container.pid}`, process.execPath, '-e', SERVE, folder, container.address], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  await once(server.stdout, 'data', { signal: AbortSignal.timeout(60_000) });
  return {
    env: { HOLDFAST_MAKER_SOURCES: 'yes', HOLDFAST_PACKAGE_MIRROR: `http://${container.address}:${PORT}`, HOLDFAST_PACKAGE_MIRROR_KEY: key },
    stop: () => {
      server.kill();
      rmSync(folder, { recursive: true, force: true });
    },
  };
};
