// Installs a node's extensions, and keeps its files for them up to date.
import { createHash } from 'node:crypto';
import { SoftwareNotAvailable, type AddOn, type EngineNode, type ExtensionVersions, type Machine } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { readScript } from '@holdfast/infra/scripts';
import { majorOf, pathOn } from '../layout.js';
import { EXTENSIONS, extensionsNamed, softwareOf, type PostgresqlExtension } from '../spec/extensions.js';
import { OVERLAY, overlayScript, type Located } from './overlay-script.js';

const FIND_IN_BUILD = readScript(import.meta.url, 'find-in-build.sh');
const SCRIPT_TIMEOUT_MS = 120_000;

class ExtensionNotAvailable extends SoftwareNotAvailable {
  constructor(node: EngineNode, name: string, available: readonly string[]) {
    super(name, node.engineVersion, available);
    const advice = available.length === 0 ? 'No other version has it either.' : `It is available there for PostgreSQL ${available.join(', ')}.`;
    const source = `the package source for PostgreSQL ${majorOf(node.engineVersion)} has no such package`;
    this.message = `${node.name} cannot install the extension ${name}: ${source}. ${advice} See docs/reference/engines/postgresql.md#sources.`;
  }
}

/** Returns the path of a library or a control file, or undefined if the programs in the folder lack it. */
export const findBeside = async (node: EngineNode, binDirectory: string, file: string): Promise<string | undefined> => {
  const argv = ['bash', '-c', FIND_IN_BUILD, 'bash', String(majorOf(node.engineVersion)), binDirectory, file] as const;
  return (await node.machine.run({ argv, timeoutMs: SCRIPT_TIMEOUT_MS })).stdout.trim() || undefined;
};

/** Installs the extension unless the server's build has it. @param build the folder of the server's programs */
export const obtain = async (node: EngineNode, build: string, extension: PostgresqlExtension, how: Pick<AddOn, 'onlyDownload'> = {}): Promise<Located> => {
  const { name, source, creatable, library } = extension;
  if (await findBeside(node, build, creatable.length === 0 ? `${library}.so` : `${name}.control`)) return { extension, binDirectory: build };
  if (source === undefined) throw new ExtensionNotAvailable(node, name, []);
  try {
    const addOn = { ...source, ...how, to: build };
    return { extension, ...(await node.machine.ensureSoftware(softwareOf(extension), String(majorOf(node.engineVersion)), addOn)) };
  } catch (error) {
    throw error instanceof SoftwareNotAvailable ? new ExtensionNotAvailable(node, name, error.available) : error;
  }
};

/** Makes the node offer exactly `node.extensions`, and those that come with its build. If it does already, this reads one file and asks no package source. */
export const ensureOverlay = async (node: EngineNode, postgres: string): Promise<void> => {
  const { machine } = node;
  const [major, build, wanted] = [majorOf(node.engineVersion), postgres.replace(/\/[^/]*$/, ''), extensionsNamed(node.extensions)];
  const ifInBuild = EXTENSIONS.filter((each) => each.isOfferedWithBuild && !wanted.includes(each));
  // It also changes with a release that changes the script.
  const sample = overlayScript(
    major,
    wanted.map((extension) => ({ extension, binDirectory: build })),
    ifInBuild,
  );
  const order = createHash('sha256').update(sample).digest('hex');
  if ((await readIfThere(machine, OVERLAY.order)) === order) return;
  const added: Located[] = [];
  for (const extension of wanted) added.push(await obtain(node, build, extension));
  await machine.run({ argv: ['sh', '-c', 'mkdir -p "${1%/*}" && rm -f "$1"', 'sh', pathOn(node, OVERLAY.order)], timeoutMs: SCRIPT_TIMEOUT_MS });
  await machine.writeFile(OVERLAY.script, overlayScript(major, added, ifInBuild), { mode: 0o600 });
  await refreshOverlay(node, postgres);
  await machine.writeFile(OVERLAY.order, order);
};

/** Takes in packages that were updated since the server started. */
export const refreshOverlay = async (node: EngineNode, postgres: string): Promise<void> => {
  await node.machine.run({ argv: ['bash', pathOn(node, OVERLAY.script), 'refresh', postgres], timeoutMs: SCRIPT_TIMEOUT_MS });
};

/** The command for a further server on the node, such as a sandbox. A node of an earlier release has no script until it is configured. */
export const withExtensions = async (node: EngineNode, postgres: string): Promise<[string, ...string[]]> =>
  node.isOtherVersion !== true && (await node.machine.fileExists(OVERLAY.script)) ? ['bash', pathOn(node, OVERLAY.script), 'run', postgres] : [postgres];

export const versionsOn = async (machine: Machine): Promise<ExtensionVersions> => {
  const lines = ((await readIfThere(machine, OVERLAY.versions)) ?? '').split('\n').map((line) => line.split(' '));
  return Object.fromEntries(lines.flatMap(([name, version]) => (EXTENSIONS.some((each) => each.name === name) && version ? [[name as string, version]] : [])));
};
