import type { Fault } from '../kernel/decision.js';
import type { CatalogueEngine, ExtensionSpec } from './engine-traits.js';

/** Versions by the extension's name. */
export type ExtensionVersions = Readonly<Record<string, string>>;

/** An extension's package in a node's sources. `name` is what adds it. */
export interface ExtensionPackage {
  readonly name: string;
  readonly package: string;
  readonly description: string;
}

type Engine = Pick<CatalogueEngine, 'title' | 'traits'>;

export const extensionsOf = (engine: Engine | undefined): readonly ExtensionSpec[] => engine?.traits?.extensions ?? [];

/** The permission of the consent to an extension that has a `risk`. */
export const ALLOW_SUPERUSER = 'extension.allow-superuser';
/** Of one cluster. */
export const EXTENSIONS_MAX = 100;

export const findExtension = (engine: Engine | undefined, typed: string): ExtensionSpec | undefined => {
  const wanted = typed.trim().toLowerCase().replaceAll('-', '_');
  return extensionsOf(engine).find(({ name, aliases = [] }) => [name, ...aliases].includes(wanted)) ?? engine?.traits?.otherExtension?.(wanted);
};

/** The named extensions and those that they require, sorted and each once. */
export const findExtensions = (engine: Engine | undefined, typed: readonly string[]): ExtensionSpec[] => {
  const found = typed.flatMap((name) => findExtension(engine, name) ?? []);
  const all = found.flatMap((extension) => [extension, ...findExtensions(engine, extension.requires ?? [])]);
  return [...new Map(all.map((extension) => [extension.name, extension])).values()].sort((one, other) => (one.name < other.name ? -1 : 1));
};

/** The names to record, with what they require, sorted and each once. A name that cannot be an extension's stays as it is. */
export const extensionNames = (engine: Engine | undefined, typed: readonly string[]): string[] => {
  const others = typed.filter((name) => findExtension(engine, name) === undefined);
  return [...new Set([...findExtensions(engine, typed).map(({ name }) => name), ...others])].sort();
};

export const extensionFaults = (engine: Engine | undefined, typed: readonly string[] = []): Fault[] => {
  if (engine === undefined || typed.length === 0) return [];
  const fault = (code: string, detail: string): Fault => ({ field: 'extensions', code, detail });
  if (extensionsOf(engine).length === 0) return [fault('no-extensions', `Holdfast has no extensions for ${engine.title}.`)];
  if (typed.length > EXTENSIONS_MAX) return [fault('too-many-extensions', `A cluster can have at most ${EXTENSIONS_MAX} extensions.`)];
  const advice = `Most that come with ${engine.title} do not need to be added. For the others, see ./holdfast clusters extensions list.`;
  return typed
    .filter((name) => findExtension(engine, name) === undefined)
    .map((name) => fault('unknown-extension', `There is no extension ${JSON.stringify(name)} to add. ${advice}`));
};

/** Those that need an administrator's consent, and that the cluster does not have yet. */
export const risksIn = (engine: Engine | undefined, typed: readonly string[] = [], added: readonly string[] = []): ExtensionSpec[] =>
  findExtensions(engine, typed).filter(({ name, risk }) => risk !== undefined && !added.includes(name));

interface ExtensionChoice {
  readonly extensions?: readonly string[];
  readonly allowSuperuser?: true;
}

/** Refuses what lacks its consent. An extension that the engine does not list has a code of its own, since its name is often just misspelt. */
export const consentFaults = (engine: Engine | undefined, { extensions = [], allowSuperuser }: ExtensionChoice, added: readonly string[] = []): Fault[] =>
  (allowSuperuser ? [] : risksIn(engine, extensions, added)).map((extension) => ({
    field: 'extensions',
    code: extensionsOf(engine).includes(extension) ? 'superuser-consent-required' : 'unknown-extension',
    detail: `${extension.name} ${extension.risk}. To add it anyway, an administrator must consent with --allow-superuser (in the API: "allowSuperuser": true).`,
  }));

/** What the plan says of the consent. */
export const consentWarnings = (engine: Engine | undefined, { extensions = [] }: ExtensionChoice, added: readonly string[] = []): string[] =>
  risksIn(engine, extensions, added).map(
    ({ name, risk }) =>
      `${name} ${risk}. You consent that every user who can create or use it may become a superuser, and read all data and the nodes' files. ` +
      'This cannot be taken back.',
  );

const owns = ({ parameterPrefixes }: ExtensionSpec, parameter: string): boolean => parameterPrefixes.some((prefix) => parameter.startsWith(`${prefix}.`));

/** Returns why a parameter cannot be set yet, if it belongs to an extension that the cluster lacks. */
export const whyExtensionIsNeeded = (engine: Engine, added: readonly string[], parameter: string): string | undefined => {
  const owner = extensionsOf(engine).find((extension) => owns(extension, parameter));
  if (owner === undefined || added.includes(owner.name)) return undefined;
  return `${parameter} belongs to the extension ${owner.name}. Add it first: ./holdfast clusters extensions add CLUSTER ${owner.name}`;
};

/** Reports whether the parameter belongs to an added extension that the engine does not list. Only the server can check it. */
export const isOfOtherExtension = (engine: Engine, added: readonly string[], parameter: string): boolean => {
  const owners = findExtensions(engine, added).filter((extension) => owns(extension, parameter));
  return owners.length > 0 && !extensionsOf(engine).some((extension) => owns(extension, parameter));
};

/** A restored cluster needs those of its source, and those that the backup's databases use without their having been added. */
export const extensionsToRestore = (
  added: readonly string[] = [],
  parts: readonly { readonly extensions?: ExtensionVersions }[],
): { extensions?: string[] } => {
  const extensions = extensionNames(undefined, [...added, ...parts.flatMap((part) => Object.keys(part.extensions ?? {}))]);
  return extensions.length === 0 ? {} : { extensions };
};

const numbersOf = (version: string): number[] => version.split(/\D+/, 3).map(Number);

/** The index of the first number in which `version` is below `needed`; undefined if it is not older. */
const olderAt = (version: string, needed: string): number | undefined => {
  const has = numbersOf(version);
  const differences = numbersOf(needed).map((number, at) => number - (has[at] ?? 0));
  const at = differences.findIndex((difference) => difference !== 0);
  return Number(differences[at]) > 0 ? at : undefined;
};

const PATCH_LEVEL = 2;

/**
 * Compares the extensions that a backup's databases use with those of the node that is to restore it. An older patch release has the same
 * functions and file formats, so it gives only a notice.
 */
export const compareExtensions = (needed: ExtensionVersions, installed: ExtensionVersions): { readonly refusal?: string; readonly notice?: string } => {
  const older = Object.entries(needed).flatMap(([name, version]) => {
    const has = installed[name];
    const at = has === undefined ? 0 : olderAt(has, version);
    return at === undefined ? [] : [{ at, sentence: `The backup uses ${name} ${version}, and the node has ${has ?? 'none'}.` }];
  });
  if (older.length === 0) return {};
  const found = older.map(({ sentence }) => sentence).join(' ');
  return older.every(({ at }) => at === PATCH_LEVEL)
    ? { notice: `${found} The data was restored, but the fixes of the newer release are missing until the nodes' packages are updated.` }
    : { refusal: `${found} Restore it on machines whose package sources have that version or a newer one.` };
};
