import { createHash } from 'node:crypto';
import type { PackageRecipe } from '@holdfast/domain';
import { readScript, withArguments } from '../../scripts/index.js';
import { pidFilesIn } from './package-recipes.js';
import { systemSettings } from './system-settings.js';
import { unitName } from './unit-name.js';

/** Exit codes of the runner itself. See scripts/runner.pl. */
export const RUNNER_EXIT_CODES = { notStarted: 125, unheard: 253 } as const;
export const OWN_CODE_LINE = 'holdfast-runner: the code is its own';
/** Exit codes of the exchange script. */
export const EXCHANGE_EXIT_CODES = { missing: 44, refused: 45, timeout: 46, tooLong: 47 } as const;
/** Exit codes of the services script. */
export const SERVICE_EXIT_CODES = { stillRunning: 124, notRunning: 46 } as const;

export const ADDRESS_SCRIPT: string = readScript(import.meta.url, 'scripts/address.pl');
const PREPARE = readScript(import.meta.url, 'scripts/prepare.sh');
const INSTALLED = ['runner.pl', 'exchange.pl', 'lease.pl', 'address.pl', 'services.sh', 'session.pl'];
const SCRIPTS = INSTALLED.map((name) => [name, readScript(import.meta.url, `scripts/${name}`)] as const);

/** Each version of the scripts has its own folder, so that two versions of Holdfast can use the same machine. */
const SCRIPTS_DIRECTORY = `/usr/local/lib/holdfast/${createHash('sha256').update(JSON.stringify(SCRIPTS)).digest('hex').slice(0, 12)}`;

export const RUNNER_PATH = `${SCRIPTS_DIRECTORY}/runner.pl`;
export const EXCHANGE_PATH = `${SCRIPTS_DIRECTORY}/exchange.pl`;
export const LEASE_PATH = `${SCRIPTS_DIRECTORY}/lease.pl`;
export const ADDRESS_PATH = `${SCRIPTS_DIRECTORY}/address.pl`;
export const SESSION_PATH = `${SCRIPTS_DIRECTORY}/session.pl`;
export const SERVICES_PATH = `${SCRIPTS_DIRECTORY}/services.sh`;

/** The input for `sh -s`, as root. It carries its arguments, which are too long for a transport's command line. */
export const preparation = (recipes: readonly PackageRecipe[] = []): string => {
  const pidFiles = pidFilesIn(recipes);
  const files = [...SCRIPTS.map(([name, text]) => [`${SCRIPTS_DIRECTORY}/${name}`, text] as const), ...systemSettings(pidFiles)];
  return withArguments(PREPARE, [[...pidFiles.keys()].map(unitName).join(' '), ...files.flatMap(([path, text]) => [path, text.trimEnd()])]);
};
