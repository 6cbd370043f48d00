// The scripts that install pinned builds on a host, with the real Maven and a repository on loopback. Needs root.
import { execFile, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import type { PinnedBuild } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { fetchWithMaven, findSoftware } from '@holdfast/infra/toolchain';
import { installThroughMaven } from '../../../infra/src/providers/debian/through-maven.js';
import { INSTALL_RCLONE } from '../../../infra/src/toolchain/rclone.js';
import { installMissing } from '../../support/debian-packages.js';
import { toolsDirectory } from '../../support/event-store-server.js';

jest.setTimeout(400_000);
const PATIENCE = '180';
const folder = mkdtempSync(join(tmpdir(), 'holdfast-installer-'));
const KAFKA = PACKAGE_RECIPES.find(({ software }) => software === 'kafka')!.pinned![0]!;
const pinsOf = (files: [string, string][]) => ({ release: '1', revision: 1, folders: { lib: Object.fromEntries(files) } });
const build: PinnedBuild = { ...KAFKA, files: {}, pins: pinsOf([['test:toy:1:jar', createHash('sha256').update('toy').digest('hex')]]) };
const served: string[] = [];
let [isBlocked, java, url] = [false, '', ''];

const central = createServer(({ url: path = '' }, response) => {
  const file = join(homedir(), '.m2/repository', path);
  if (path.endsWith('/toy-1.jar')) return void response.writeHead(isBlocked ? 403 : 200).end('toy');
  if (!existsSync(file)) return void response.writeHead(404).end();
  served.push(path);
  response.end(readFileSync(file));
});

const run = (...argv: string[]) => promisify(execFile)('timeout', [PATIENCE, ...argv]);
const WITH_SETTINGS = ['unshare', '--mount', 'sh', '-c', 'mount --bind "$0" /etc/maven/settings.xml && exec "$@"', join(folder, 'settings.xml')];
const install = (parent: string) => run(...WITH_SETTINGS, ...installThroughMaven(build, join(parent, 'toy/1-1'), join(parent, '.maven'), java));

const newParent = (name: string): string => {
  mkdirSync(join(folder, name, 'toy'), { recursive: true });
  return join(folder, name);
};

beforeAll(async () => {
  chmodSync(folder, 0o755);
  await installMissing({ mvn: 'maven' });
  java = (await findSoftware('java', 'any', toolsDirectory())).binDirectory;
  // Brings Maven's plugin into this user's repository.
  await fetchWithMaven(pinsOf(Object.entries(KAFKA.pins.folders['lib']!).slice(0, 1)), folder, toolsDirectory(), () => undefined);
  await once(central.listen(0, '127.0.0.1'), 'listening');
  url = `http://127.0.0.1:${(central.address() as AddressInfo).port}`;
  writeFileSync(join(folder, 'settings.xml'), `<settings><mirrors><mirror><id>test</id><mirrorOf>*</mirrorOf><url>${url}</url></mirror></mirrors></settings>`);
});

afterAll(() => {
  central.close();
  rmSync(folder, { recursive: true });
});

it('downloads nothing twice after a refusal, and keeps no download after the success', async () => {
  const parent = newParent('refused');
  isBlocked = true;
  await expect(install(parent)).rejects.toThrow('403');
  expect(served.splice(0)).not.toEqual([]);
  isBlocked = false;
  await install(parent);
  expect([served.length, readdirSync(join(parent, 'toy/1-1/lib')), existsSync(join(parent, '.maven'))]).toEqual([0, ['toy-1.jar'], false]);
});

it('installs while another user locks all that it can open', async () => {
  const parent = newParent('locked');
  const installRclone = () => expect(run('sh', '-c', INSTALL_RCLONE, 'sh', parent, `${url}/none`, 'zstd')).rejects.toThrow('404');
  await installRclone();
  const script = 'for path in $(find . -readable); do set -- flock "$path" "$@"; done; exec "$@"';
  const holder = spawn('sh', ['-c', script, 'sh', 'sh', '-c', 'echo held; cat'], { cwd: parent, uid: 65_534, gid: 65_534 });
  try {
    await once(holder.stdout, 'data');
    await install(parent);
    await installRclone();
  } finally {
    holder.stdin.end();
  }
});
