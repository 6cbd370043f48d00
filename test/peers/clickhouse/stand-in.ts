import { createHash } from 'node:crypto';
import { copyFile, chmod, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { installFolder, runWithRetries } from '@holdfast/infra/toolchain';
import { toolsDirectory } from '../../contracts/machines/machine.local-harness.js';

const VERSION = '26.7.3-stable.1';
const SHA256 = 'c0d32b129e988f2b9a9a31c9141aecf5e1e2453f9a079efc4d36ab8e3f92b2ad';
const FETCH = `cd "$1" && npm pack --silent @chdb/lib-linux-x64-gnu@${VERSION} && echo "${SHA256}  $(ls ./*.tgz)" | sha256sum -c &&
  tar -xzf ./*.tgz -C "$2" --strip-components=1 package/libchdb.so`;

/** Returns the folder of a program `clickhouse` that runs the makers' library. See stand-in.py. */
export const installStandIn = async (): Promise<string> => {
  const [parent, script] = [join(toolsDirectory, 'clickhouse-stand-in', VERSION), new URL('stand-in.py', import.meta.url)];
  await installFolder(join(parent, 'library'), 'libchdb.so', async (made, scratch) => {
    await runWithRetries(['sh', '-c', FETCH, 'sh', scratch, made], { timeoutMs: 600_000 }, () => undefined);
  });
  const hash = createHash('sha256').update(await readFile(script));
  const folder = join(parent, hash.digest('hex').slice(0, 12));
  await installFolder(folder, 'clickhouse', async (made) => {
    await copyFile(script, join(made, 'clickhouse'));
    await chmod(join(made, 'clickhouse'), 0o755);
  });
  return folder;
};
