import type { Machine } from '@holdfast/domain';
import { readIfThere } from '../../machine-files/index.js';

/** Records where HAProxy was installed. Asking the machine's package sources takes seconds, for which the clients of a moving endpoint would wait. */
const PROGRAM_FILE = 'haproxy-program.txt';

/** Installs HAProxy if necessary, and returns its path. */
export const installProgram = async (machine: Machine): Promise<string> => {
  const path = `${(await machine.ensureSoftware('haproxy', 'any')).binDirectory}/haproxy`;
  if (machine.movingAddress !== undefined) await machine.writeFile(PROGRAM_FILE, path);
  return path;
};

/** The path of HAProxy, which is installed only if it is missing. */
export const installedProgram = async (machine: Machine): Promise<string> => {
  const path = await readIfThere(machine, PROGRAM_FILE);
  return path !== undefined && (await machine.fileExists(path)) ? path : installProgram(machine);
};
