// The named contexts: servers, and the tokens for them, in one file that only its user can read.
import { randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, isAbsolute, join } from 'node:path';
import { CliFailure, EXIT, malformed } from '../problem.js';

export interface Login {
  readonly token: string;
  /** A token from a browser's approval exists only for this login, and is revoked with it. */
  readonly method: 'browser' | 'token';
  readonly actor: string;
  readonly expiresAt?: string | undefined;
}

export interface NamedContext {
  readonly name: string;
  readonly url: string;
  /** Further addresses of the same installation. Earlier releases use only `url`. */
  readonly otherUrls?: readonly string[] | undefined;
  /** The only CA that is trusted for this server, as PEM. */
  readonly authority?: string | undefined;
  readonly project?: string | undefined;
  readonly login?: Login | undefined;
}

export const urlsOf = ({ url, otherUrls = [] }: NamedContext): string[] => [url, ...otherUrls];

export interface Contexts {
  readonly current?: string | undefined;
  readonly contexts: readonly NamedContext[];
}

export const contextsFile = (env: NodeJS.ProcessEnv, platform = process.platform): string => join(folderOf(env, platform), 'contexts.json');

/** The servers of the installations that this computer has spread or managed. */
export const membersFile = (env: NodeJS.ProcessEnv): string => join(dirname(contextsFile(env)), 'members.json');

const folderOf = (env: NodeJS.ProcessEnv, platform: NodeJS.Platform): string => {
  const [own, xdg = '', home] = [env['HOLDFAST_CONFIG_DIR'], env['XDG_CONFIG_HOME'], env['HOME'] || homedir()];
  if (own) return own;
  if (isAbsolute(xdg)) return join(xdg, 'holdfast');
  if (platform === 'win32') return join(env['APPDATA'] || join(home, 'AppData', 'Roaming'), 'holdfast');
  return join(home, platform === 'darwin' ? 'Library/Application Support' : '.config', 'holdfast');
};

/** Throws CliFailure. */
export const readContexts = (env: NodeJS.ProcessEnv): Contexts => {
  const file = contextsFile(env);
  let content: unknown;
  try {
    content = JSON.parse(readFileSync(file, 'utf8').replace(/^\uFEFF/, ''));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return { contexts: [] };
    // The parser's message is left out: it quotes the file, which holds tokens.
    if (code !== undefined) throw unusable(`${file} cannot be read (${code}): fix its permissions, or set HOLDFAST_CONFIG_DIR to another folder.`);
  }
  if (isContexts(content)) return content;
  throw unusable(`${file} is damaged: delete it and run ./holdfast login again.`);
};

/** Replaces the file in one step, so that no command reads half of it. Throws CliFailure. */
export const changeContexts = (env: NodeJS.ProcessEnv, change: (before: Contexts) => Contexts): void => {
  const file = contextsFile(env);
  const text = `${JSON.stringify(change(readContexts(env)), null, 2)}\n`;
  const draft = `${file}.${randomUUID()}`;
  let isDrafted = false;
  try {
    mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
    writeFileSync(draft, text, { mode: 0o600, flag: 'wx' });
    isDrafted = true;
    renameSync(draft, file);
  } catch (error) {
    if (isDrafted) rmSync(draft, { force: true });
    const { code } = error as NodeJS.ErrnoException;
    throw unusable(`${file} cannot be written (${code}): fix the folder's permissions, or set HOLDFAST_CONFIG_DIR to another folder.`);
  }
};

export const withContext = (all: Contexts, changed: NamedContext): Contexts => ({
  ...all,
  contexts: [...all.contexts.filter(({ name }) => name !== changed.name), changed].sort((one, other) => one.name.localeCompare(other.name, 'en')),
});

/** Throws CliFailure. */
export const findContext = ({ contexts }: Contexts, wanted: string): NamedContext => {
  const found = contexts.find(({ name }) => name === wanted.trim().toLowerCase());
  if (found !== undefined) return found;
  const remedy = contexts.length === 0 ? 'create one with ./holdfast login URL' : `choose one of ${contexts.map(({ name }) => name).join(', ')}`;
  throw new CliFailure(EXIT.refused, {
    title: 'Unknown context',
    code: 'unknown-context',
    detail: `There is no context ${JSON.stringify(wanted)}: ${remedy}.`,
  });
};

const CONTEXT_NAME = /^[a-z0-9][a-z0-9._-]{0,99}$/;

/** Throws CliFailure. */
export const contextNameOf = (typed: string): string => {
  const name = typed.trim().toLowerCase();
  if (CONTEXT_NAME.test(name)) return name;
  throw malformed(`${JSON.stringify(typed)} is not a valid context name: use up to 100 letters, digits, dots, hyphens and underscores.`);
};

const isContexts = (content: unknown): content is Contexts => {
  const { contexts, current = '' } = (content ?? {}) as { contexts?: unknown; current?: unknown };
  return typeof current === 'string' && Array.isArray(contexts) && contexts.every(isContext);
};

const isContext = (content: unknown): boolean => {
  const { name, url, otherUrls = [], authority = '', login } = (content ?? {}) as Record<string, unknown> & { login?: { token?: unknown } | null };
  const hasUrls = Array.isArray(otherUrls) && [url, ...(otherUrls as unknown[])].every((each) => typeof each === 'string' && URL.canParse(each));
  return typeof name === 'string' && hasUrls && typeof authority === 'string' && (login === undefined || typeof login?.token === 'string');
};

const unusable = (detail: string): CliFailure => new CliFailure(EXIT.failed, { title: 'The contexts cannot be used', code: 'contexts-unusable', detail });
