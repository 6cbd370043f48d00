// Which server a command talks to, and with which token. The two always come from one source.
import { statSync } from 'node:fs';
import { ConfigurationError, isInstalledPackage, readHomeFile, type Configuration } from '@holdfast/infra/configuration';
import type { CliContext } from '../context.js';
import { findContext, readContexts, urlsOf, type NamedContext } from '../login/contexts-file.js';
import { escapeLine } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';

export interface Target {
  /** One address, or several with commas between them. */
  readonly url: string;
  readonly authority?: string | undefined;
  readonly token?: string | undefined;
  /** Set for the environment's server, or this computer's. */
  readonly tokenFile?: string;
  readonly context?: NamedContext;
}

/** These name a server or its token. */
const DIRECT = ['HOLDFAST_API_URL', 'HOLDFAST_TOKEN_FILE'];
/** These describe an installation on this computer. */
const LOCAL = ['HOLDFAST_HOME', 'HOLDFAST_API_HOST', 'HOLDFAST_API_PORT'];

const firstSet = ({ env }: CliContext, names: readonly string[]): string | undefined => names.find((name) => env[name] !== undefined && env[name] !== '');

/**
 * Returns the context that the command uses: that of `--context`; none if a DIRECT variable is set; that of HOLDFAST_CONTEXT; none if this
 * computer has an installation, or in a checkout; else the current one. So logging in never changes the target of a script. Throws CliFailure.
 */
export const chosenContext = (context: CliContext): NamedContext | undefined => {
  if (context.options.isLocal === true) return undefined;
  const named = context.options.context ?? (firstSet(context, DIRECT) === undefined ? context.env['HOLDFAST_CONTEXT'] || undefined : undefined);
  if (named !== undefined) return findContext(readContexts(context.env), named);
  if (overrider(context) !== undefined) return undefined;
  const all = readContexts(context.env);
  return all.current === undefined ? undefined : findContext(all, all.current);
};

/** Names what takes precedence over the current context, if anything does. */
export const overrider = (context: CliContext): string | undefined =>
  firstSet(context, [...DIRECT, 'HOLDFAST_CONTEXT', ...LOCAL]) ?? ownInstallation(context, context.env);

/** A checkout counts before its first `up` has succeeded: contexts belong to the user, who may have logged in to production with the package. */
const ownInstallation = (context: CliContext, env: NodeJS.ProcessEnv): string | undefined => {
  if (isInstalled(context.configuration(env))) return "This computer's own installation";
  return isInstalledPackage(context.repository) ? undefined : "This checkout's own installation";
};

/** For `up` and `demo`, whether they succeed or not: warns if the commands that follow them would go to a context's server. */
export const warnAboutContext = (context: CliContext): void => {
  try {
    const warning = contextWarning(context);
    if (warning !== undefined) context.say(escapeLine(`Warning: ${warning}`));
  } catch (problem) {
    // The commands that follow report this problem, and reach no server.
    if (!(problem instanceof CliFailure || problem instanceof ConfigurationError)) throw problem;
  }
};

const contextWarning = (context: CliContext): string | undefined => {
  if (firstSet(context, DIRECT) !== undefined) return undefined;
  const all = readContexts(context.env);
  const exported = context.env['HOLDFAST_CONTEXT'] || undefined;
  const wanted = exported ?? all.current;
  if (wanted === undefined) return undefined;
  const { name, url } = findContext(all, wanted);
  const server = `context ${name} (${url})`;
  if (exported !== undefined) return `other commands go to ${server}, not to this computer: unset HOLDFAST_CONTEXT.`;
  // It may have been set for this command only.
  const { HOLDFAST_HOME: home, ...usual } = context.env;
  if (ownInstallation(context, usual) !== undefined) return undefined;
  return home ? `commands without HOLDFAST_HOME go to ${server}: keep it exported.` : `other commands go to ${server} until Holdfast has started here.`;
};

/** An installation whose token this user may not read is one too. */
const isInstalled = ({ tokenFile }: Configuration): boolean => {
  try {
    return statSync(tokenFile, { throwIfNoEntry: false }) !== undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ENOTDIR';
  }
};

/** The context's server, without its login. */
export const serverOfContext = (named: NamedContext): Target => ({ url: urlsOf(named).join(','), authority: named.authority });

export const targetOfContext = (named: NamedContext): Target => ({ ...serverOfContext(named), token: named.login?.token, context: named });

/** Throws ConfigurationError or CliFailure. */
export const targetOf = (context: CliContext): Target => {
  const named = chosenContext(context);
  if (named !== undefined && named.login === undefined) throw notLoggedIn(`You are not logged in to ${named.url}: ${logInTo(named)}.`);
  if (named !== undefined) return targetOfContext(named);
  const direct = firstSet(context, DIRECT);
  if (direct !== undefined && context.env['HOLDFAST_CONTEXT'] && context.options.isLocal !== true) {
    context.sayOnce(`HOLDFAST_CONTEXT is ignored because ${direct} is set.`);
  }
  const configuration = context.configuration();
  return { url: configuration.api.url, token: readToken(configuration), tokenFile: configuration.tokenFile };
};

export const logInTo = ({ name }: NamedContext): string => `run ./holdfast login --context ${name}`;

const notLoggedIn = (detail: string): CliFailure => new CliFailure(EXIT.refused, { title: 'Not logged in', code: 'unauthenticated', detail });

const readToken = ({ home, tokenFile }: Configuration): string | undefined => {
  try {
    return readHomeFile(home, tokenFile);
  } catch (problem) {
    const detail = `The token file ${tokenFile} cannot be read: ${problem instanceof Error ? problem.message : String(problem)}.`;
    throw new CliFailure(EXIT.refused, { title: 'No token', code: 'token-unreadable', detail }, 'Set HOLDFAST_TOKEN_FILE to a file of your own.');
  }
};
