import { setTimeout as delay } from 'node:timers/promises';
import { messageOf, type Machine } from '@holdfast/domain';
import { readIfThere } from '../../machine-files/index.js';
import { versionIn } from './versions.js';

const SOFTWARE = 'pgbouncer';
/** Debian 12's. */
const OLDEST = '1.18';
const ASK_MS = 20_000;
/** Records what was installed last, so that starting the pool does not depend on a package source. */
const PROGRAM_FILE = 'pool-program.json';

interface Installed {
  readonly path: string;
  /** Why the newest version could not be installed. */
  readonly whyOld?: string;
}

export interface Program extends Installed {
  readonly version: string;
}

/** Installs the newest PgBouncer that the machine can get. If its source fails or is late, the oldest will do: a cluster must start without that source. */
export const installProgram = async (machine: Machine, patienceMs?: number): Promise<Installed> => {
  const pathOf = async (version: string): Promise<string> => `${(await machine.ensureSoftware(SOFTWARE, version)).binDirectory}/pgbouncer`;
  const newest = pathOf('newest');
  const late = patienceMs === undefined ? [] : [delay(patienceMs, `It took more than ${patienceMs / 1000} s.`, { ref: false })];
  const whyOld = await Promise.race([newest.then(() => undefined, messageOf), ...late]);
  // If there is no old one either, the outcome of the newest counts.
  const path = await (whyOld === undefined ? newest : Promise.any([newest, pathOf(OLDEST).catch(() => pathOf('any'))]).catch(() => newest));
  const installed = { path, ...(whyOld !== undefined && { whyOld }) };
  await machine.writeFile(PROGRAM_FILE, JSON.stringify(installed));
  return installed;
};

/** The program that a start would run. Its version is asked each time, since a package can be upgraded in place. */
export const installedProgram = async (machine: Machine): Promise<Program> => {
  const installed = (await machine.fileExists(PROGRAM_FILE)) ? (JSON.parse(await machine.readFile(PROGRAM_FILE)) as Installed) : await installProgram(machine);
  const { stdout } = await machine.run({ argv: [installed.path, '--version'], timeoutMs: ASK_MS });
  return { ...installed, version: versionIn(stdout) };
};

/** Forgets an old version that stood in for the newest. The record of the newest stays: if the endpoint moves here again, it must not wait for a package source. */
export const forgetStandIn = async (machine: Machine): Promise<void> => {
  const text = await readIfThere(machine, PROGRAM_FILE);
  if (text !== undefined && (JSON.parse(text) as Installed).whyOld !== undefined) await machine.removePath(PROGRAM_FILE);
};
