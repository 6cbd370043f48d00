// Keeps a node's files for its extensions up to date.
import { createHash } from 'node:crypto';
import type { EngineNode, ExtensionVersions, Machine } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { majorOf, pathOn } from '../layout.js';
import { EXTENSIONS } from '../spec/extension-table.js';
import { extensionNamed, extensionsNamed } from '../spec/extensions.js';
import { OVERLAY, overlayScript, type Located } from './overlay-script.js';
import { obtain, SCRIPT_TIMEOUT_MS } from './sources.js';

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

const readVersions = async (machine: Machine, path: string): Promise<[name: string, version: string][] | undefined> => {
  const text = await readIfThere(machine, path);
  return text === undefined ? undefined : [...text.matchAll(/^([\w:]+) (\S+)$/gm)].map(([, name = '', version = '']) => [name, version]);
};

/** Files of earlier releases also name postgis_raster, which is only an alias. */
export const versionsOn = async (machine: Machine): Promise<ExtensionVersions> =>
  Object.fromEntries((await readVersions(machine, OVERLAY.versions))?.filter(([name]) => extensionNamed(name)?.name === name) ?? []);

/** What owners can create through the node's own files. Debian's builds before 18 do not list that in pg_available_extensions. */
export const creatableOn = async (machine: Machine): Promise<ExtensionVersions> =>
  Object.fromEntries((await readVersions(machine, OVERLAY.creatable)) ?? (await readVersions(machine, OVERLAY.versions)) ?? []);
