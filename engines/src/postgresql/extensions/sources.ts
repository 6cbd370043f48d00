// Finds extensions in a node's package sources, and installs them.
import { AddOnRefused, SoftwareNotAvailable, type AddOn, type EngineNode, type ExtensionPackage, type Machine } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { EngineNodeError } from '../../kit/node-errors.js';
import { majorOf } from '../layout.js';
import { EXTENSIONS, type PostgresqlExtension } from '../spec/extension-table.js';
import { extensionInPackage, softwareOf } from '../spec/extensions.js';
import type { Located } from './overlay-script.js';

const FIND_IN_BUILD = readScript(import.meta.url, 'find-in-build.sh');
const READ_PACKAGE = readScript(import.meta.url, 'read-package.sh');
const LIST_PACKAGES = readScript(import.meta.url, 'list-packages.sh');
export const SCRIPT_TIMEOUT_MS = 120_000;
const LIST_TIMEOUT_MS = 15_000;
const PACKAGES_MAX = 1_000;
const DESCRIPTION_LENGTH_MAX = 200;

export class ExtensionRefused extends EngineNodeError {
  override readonly name = 'ExtensionRefused';
}

class ExtensionNotAvailable extends SoftwareNotAvailable {
  constructor(node: EngineNode, extension: PostgresqlExtension, cause?: SoftwareNotAvailable) {
    const [{ name }, available, major] = [extension, cause?.available ?? [], majorOf(node.engineVersion)];
    super(name, node.engineVersion, available);
    const packages = packagesOf(extension, major);
    const lack = packages.length === 0 ? `its build of PostgreSQL ${major} lacks it` : `the source of its PostgreSQL has no package ${packages.join(' or ')}`;
    const advice = available.length === 0 ? 'No other version has it either.' : `It is available there for PostgreSQL ${available.join(', ')}.`;
    const why = cause instanceof AddOnRefused ? `. ${cause.why}` : `: ${lack}. ${advice} See docs/reference/engines/postgresql-extensions.md#sources.`;
    this.message = `${node.name} cannot install the extension ${name}${why}`;
  }
}

const packagesOf = ({ source }: PostgresqlExtension, major: number): string[] => source?.apt.map(({ leading }) => leading.replace('#', String(major))) ?? [];

/** Returns the path of a library or a control file, or undefined if the programs in the folder lack it. */
export const findBeside = async (node: EngineNode, binDirectory: string, file: string): Promise<string | undefined> => {
  const argv = ['bash', '-c', FIND_IN_BUILD, 'bash', String(majorOf(node.engineVersion)), binDirectory, file] as const;
  return (await node.machine.run({ argv, timeoutMs: SCRIPT_TIMEOUT_MS })).stdout.trim() || undefined;
};

/** Installs the extension unless the server's build has it. @param build the folder of the server's programs */
export const obtain = async (
  node: EngineNode,
  build: string,
  extension: PostgresqlExtension,
  how: Pick<AddOn, 'onlyDownload' | 'isBesideRunning'> = {},
): Promise<Located> => {
  const { name, source, creatable, library } = extension;
  let binDirectory = build;
  if (!(await findBeside(node, build, creatable.length === 0 ? `${library}.so` : `${name}.control`))) {
    if (source === undefined) throw new ExtensionNotAvailable(node, extension);
    try {
      const addOn = { ...source, ...how, of: 'postgresql', to: build };
      ({ binDirectory } = await node.machine.ensureSoftware(softwareOf(extension), String(majorOf(node.engineVersion)), addOn));
    } catch (error) {
      throw error instanceof SoftwareNotAvailable ? new ExtensionNotAvailable(node, extension, error) : error;
    }
  }
  return extension.isUnlisted && !how.onlyDownload ? readPackage(node, build, { extension, binDirectory }) : { extension, binDirectory };
};

const readPackage = async (node: EngineNode, build: string, { extension, binDirectory }: Located): Promise<Located> => {
  const major = majorOf(node.engineVersion);
  const argv = ['bash', '-c', READ_PACKAGE, 'bash', String(major), build, binDirectory, extension.name, ...packagesOf(extension, major)] as const;
  const { stdout } = await node.machine.run({ argv, timeoutMs: SCRIPT_TIMEOUT_MS });
  const named = (kind: string): string[] => [...stdout.matchAll(new RegExp(`^${kind} (\\w+)$`, 'gm'))].flatMap(([, name]) => name ?? []);
  const creatable = named('creatable');
  if (creatable.length === 0 && !/^library$/m.test(stdout)) {
    throw new ExtensionRefused(node.name, `the package of ${extension.name} holds neither an extension nor a library of the server.`);
  }
  return { extension: { ...extension, creatable }, binDirectory, missing: named('missing') };
};

/** A version that apt lacks comes from conda-forge. */
export const packagesOn = async (machine: Machine, engineVersion: string): Promise<ExtensionPackage[]> => {
  const major = String(majorOf(engineVersion));
  const { stdout } = await machine.run({ argv: ['sh', '-c', LIST_PACKAGES, 'sh', major], timeoutMs: LIST_TIMEOUT_MS, isShort: true });
  const lines = [...stdout.matchAll(/^(postgresql-[a-z0-9-]+) - (.*)$/gm)].slice(0, PACKAGES_MAX);
  const inApt = lines.flatMap(([, packageName = '', description = '']): ExtensionPackage[] => {
    const extension = extensionInPackage(packageName.replace(new RegExp(`-${major}(?=-|$)`), '-#'));
    const text = description.replace(/\p{C}/gu, '').slice(0, DESCRIPTION_LENGTH_MAX);
    return extension?.isUnlisted ? [{ name: extension.name, package: packageName, description: text }] : [];
  });
  const isFromApt = lines.some(([, packageName]) => packageName === `postgresql-${major}`);
  const listed = EXTENSIONS.flatMap((extension): ExtensionPackage[] => {
    const { name, description, source } = extension;
    const [packageName = isFromApt ? `postgresql-${major}` : 'postgresql'] = packagesOf(extension, Number(major));
    const ofConda = source?.conda?.versions.includes(major) ? source.conda.name : undefined;
    const found = source === undefined || lines.some(([, each]) => each === packageName) ? packageName : isFromApt ? undefined : ofConda;
    return found === undefined ? [] : [{ name, package: found, description }];
  });
  return [...listed, ...(isFromApt ? inApt : [])];
};
