import { execFile, execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { RecoveryDifference } from '@holdfast/domain';
import { findSoftware } from '@holdfast/infra/toolchain';
import { REPOSITORY } from '../../services/cli/src/context.js';
import { isolatedEnvironment } from '../../services/cli/src/stack/stack-places.js';
import { Stack } from '../../services/cli/src/stack/stack.js';
import { freePorts } from './free-ports.js';
import type { TestStack } from './test-stack.js';

const holdfast = (env: NodeJS.ProcessEnv, argv: string[]): Promise<string> =>
  new Promise((resolve, reject) => {
    execFile(process.execPath, [join(REPOSITORY, 'services/cli/dist/main.js'), ...argv], { env }, (error, stdout, stderr) =>
      error ? reject(new Error(`${argv.join(' ')}: ${stdout}${stderr}`)) : resolve(stdout),
    );
  });

/** A second home that takes over from a stack's backup. It has the stack's machines and settings, such as the addresses of test clouds. */
export const prepareRecovery = async (former: TestStack) => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-recover-'));
  const [backups, identity] = [join(folder, 'backups'), join(folder, 'identity')];
  chmodSync(folder, 0o755);
  mkdirSync(backups);
  const [api = 0, temporal = 0, temporalUi = 0, eventStore = 0] = await freePorts(4);
  const settings = Object.entries(former.env).filter(([name]) => /^HOLDFAST_(?:CLOUD|DNS|MAKER|DEFAULT_BACKUPS)/.test(name));
  const own = isolatedEnvironment(join(folder, 'home'), { api, temporal, temporalUi, eventStore }, former.env);
  const stack = new Stack({ ...own, ...Object.fromEntries(settings), HOLDFAST_MACHINES: former.configuration.machinesDirectory }, REPOSITORY);
  const keygen = join((await findSoftware('age', 'any', former.configuration.tools)).binDirectory, 'age-keygen');
  execFileSync(keygen, ['-o', identity], { stdio: 'pipe' });
  const target = ['--to', backups, '--recipient', execFileSync(keygen, ['-y', identity], { encoding: 'utf8' }).trim()];
  const cli = (...argv: string[]) => holdfast(stack.places.env, argv);
  const formerCli = (...argv: string[]) => holdfast(former.env, argv);
  return {
    ...{ stack, backups, target, cli, formerCli },
    backUp: async () => (await formerCli('control-plane', 'backup', ...target)).trim(),
    takeOver: async (backup: string, ...options: string[]): Promise<{ differences: RecoveryDifference[]; takeover: { machines: number } }> => {
      const { confirmation } = JSON.parse(await cli('recover', backup, '--identity', identity, ...options, '--json'));
      const report = JSON.parse(await cli('recover', '--confirm', confirmation, '--json'));
      await cli('up');
      return report;
    },
    stop: async () => {
      await stack.stop();
      rmSync(folder, { recursive: true });
    },
  };
};

export type RecoveredPlane = Awaited<ReturnType<typeof prepareRecovery>>;
