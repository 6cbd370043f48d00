import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { REPOSITORY_ROOT } from '../support/repository-root.js';

const { makeOwnFolder, removeOwnFolder } = await import(join(REPOSITORY_ROOT, 'scripts/lib/own-folder.mjs'));

/** As with Docker, only the options of the root's mount name the folder. */
const CONTAINER = `mount -t tmpfs none "$1"; cd "$1"; mkdir upper work root
mount -t overlay -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" none root
cd root; pivot_root . mnt; exec sleep 60 >&-`;

it('the runner ends a container that has outlived the Docker of its suite', async () => {
  const folder = makeOwnFolder();
  const container = spawn('unshare', ['--mount', 'sh', '-ec', CONTAINER, 'sh', folder], { stdio: ['ignore', 'pipe', 'inherit'] });
  await once(container.stdout.resume(), 'close');
  expect(await removeOwnFolder(folder)).toEqual(['sleep']);
}, 30_000);
