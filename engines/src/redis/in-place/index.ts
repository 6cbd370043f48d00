import { CommandFailed, type InPlaceJob, type InPlaceUpgrader } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { fetchPrograms, newNode, UpgradeRefused } from '../../kit/in-place.js';
import { type Flavour, pathOn } from '../layout.js';
import { checkRestorePayloads } from '../restore-checks.js';
import { TRIAL_FIX, tryDefinitions } from '../upgrade/trial.js';
import { ensureOwnUsers } from '../users.js';

/** A newer server loads the files of an older one as they are, but does not start if it rejects one function, user or parameter. */
export const redisInPlace = ({ software, server }: Flavour): InPlaceUpgrader => ({
  // Each node has its own definitions, and `check` is called for only one.
  prepare: async (job) => {
    const { node, to } = job;
    await fetchPrograms(job, software);
    try {
      const rejected = await tryDefinitions({ ...job, of: node, on: node, program: await newProgram(job, software, server) });
      if (rejected.length > 0) throw new UpgradeRefused(node.name, `version ${to} rejects these definitions. ${TRIAL_FIX} ${rejected.join('; ')}`);
      return undefined;
    } catch (error) {
      // apt keeps no copy of the packages of a local repository, so they cannot be unpacked.
      if (!(error instanceof CommandFailed)) throw error;
      return { notice: `Version ${to} did not try the definitions of ${node.name}: ${error.message}` };
    } finally {
      await node.machine.removePath(UNPACKED);
    }
  },
  check: async () => undefined,
  commit: async ({ node, to }) => void (await node.machine.ensureSoftware(software, to)),
  // Redis 7.0 saves rules as the commands that they cover, so a forbidden category would not cover the new version's commands.
  finish: async (job) => {
    await checkRestorePayloads(job.node, job.credentials);
    await ensureOwnUsers(newNode(job), [], job.credentials);
    return [];
  },
});

const UNPACKED = 'upgrade-programs';
const RUN_UNPACKED = readScript(import.meta.url, 'unpacked-server.sh');

/** The new server, without replacing the old one. */
const newProgram = async ({ node, to }: InPlaceJob, software: string, server: string): Promise<string> => {
  const { machine } = node;
  if (machine.unpackSoftware === undefined) return `${(await machine.ensureSoftware(software, to)).binDirectory}/${server}`;
  await machine.unpackSoftware(software, to, UNPACKED);
  await machine.writeFile(`${UNPACKED}/${server}`, RUN_UNPACKED, { mode: 0o700 });
  const program = pathOn(node, `${UNPACKED}/${server}`);
  // On a disk that is mounted with noexec it cannot run, although it would once it is installed. Any other failure is the trial's to report.
  await machine.run({ argv: ['sh', '-c', '"$1" --version; [ $? != 126 ]', 'sh', program], timeoutMs: 60_000 });
  return program;
};
