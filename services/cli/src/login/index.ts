import { Option, type Command } from 'commander';
import { HoldfastApi, notHoldfast } from '../client/holdfast-api.js';
import { chosenContext, overrider, serverOfContext, targetOfContext } from '../client/target.js';
import type { CliContext } from '../context.js';
import { addLeaf, type Leaf, type Running } from '../leaf.js';
import { escapeLine } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';
import { logInByBrowser } from './browser-login.js';
import { changeContexts, contextNameOf, findContext, readContexts, urlsOf, withContext, type Login, type NamedContext } from './contexts-file.js';
import { readToken } from './read-token.js';
import { isLoopback, readAuthority, serverUrlsOf } from './server-url.js';

export const addLoginCommands = (program: Command, running: Running): void => {
  for (const leaf of [login, logout, whoami]) addLeaf(program, running, leaf);
};

const login: Leaf<{ withToken?: boolean; browser?: boolean; caFile?: string }> = {
  usage: 'login [url]',
  summary: 'Log in to a server, in a browser or with a token',
  examples: [
    './holdfast login https://holdfast.example.org',
    './holdfast login https://holdfast.example.org --context prod --with-token < token-file',
    './holdfast login 10.0.0.1:7443,10.0.0.2:7443,10.0.0.3:7443 --ca-file ca.crt',
    './holdfast login --context prod     # again, when the login has expired',
  ],
  options: [
    new Option('--with-token', 'read a token from a prompt or from standard input'),
    new Option('--ca-file <file>', "the server's private CA, which is saved in the context"),
    new Option('--no-browser', "print the approval page's URL without opening it"),
  ],
  run: async (context, [typed], { withToken, browser, caFile }) => {
    const server = { ...serverOf(context, typed), ...(caFile !== undefined && { authority: readAuthority(caFile) }) };
    const plain = urlsOf(server).find((url) => url.startsWith('http:') && !isLoopback(new URL(url)));
    if (plain !== undefined) context.say(`Warning: ${plain} is not HTTPS, so your token crosses the network unencrypted.`);
    // A folder that cannot be written must be found before a token is issued.
    changeContexts(context.env, (all) => all);
    const issued = withToken === true ? undefined : await logInByBrowser(context, HoldfastApi.of(context, serverOfContext(server)), browser !== false);
    const token = issued?.token ?? (await readToken(context));
    const wanted = { ...server, project: context.project ?? server.project ?? issued?.project };
    const { actor, project, expiresAt } = await identify(context, wanted, token, issued !== undefined);
    const former = readContexts(context.env).contexts.find(({ name }) => name === server.name);
    const made: Login = { token, method: issued === undefined ? 'token' : 'browser', actor, expiresAt };
    // Renewing a login must not redirect the commands that name no context.
    changeContexts(context.env, (all) => ({
      ...withContext(all, { ...server, project, login: made }),
      ...(former === undefined && { current: server.name }),
    }));
    if (former !== undefined && former.login?.token !== token) await revokeOrWarn(context, former);
    context.document({ context: server.name, url: server.url, actor, project, expiresAt });
    const until = expiresAt === undefined ? '' : ` until ${expiresAt}`;
    context.print(`${escapeLine(`Logged in to ${server.url} as ${actor}${until}. Context: ${server.name}. Project: ${project}.`)}\n`);
    warnIfOverridden(context, server.name);
  },
};

/** The context to log in to. Without a URL it must exist. */
const serverOf = (context: CliContext, typed: string | undefined): NamedContext => {
  const all = readContexts(context.env);
  const named = context.options.context ?? (context.env['HOLDFAST_CONTEXT'] || undefined);
  if (typed === undefined) {
    const name = named ?? all.current;
    if (name === undefined) throw refused('malformed-command', "Give the server's URL: ./holdfast login https://holdfast.example.org");
    const { login: _, ...server } = findContext(all, name);
    return server;
  }
  const [url = '', ...otherUrls] = serverUrlsOf(typed);
  // One shared address is enough, since members are replaced.
  const isSame = (known: NamedContext): boolean => urlsOf(known).some((each) => each === url || otherUrls.includes(each));
  const ofHost = new URL(url).host
    .replaceAll(/[^a-z0-9.]+/g, '-')
    .replace(/^-/, '')
    .slice(0, 100);
  const name = contextNameOf(named ?? all.contexts.find(isSame)?.name ?? ofHost);
  const former = all.contexts.find((each) => each.name === name);
  if (former === undefined || isSame(former))
    return { name, url, ...(otherUrls.length > 0 && { otherUrls }), authority: former?.authority, project: former?.project };
  throw refused('context-in-use', `Context ${name} belongs to ${former.url}: choose another name with --context, or run ./holdfast context delete ${name}.`);
};

/** Asks the server whose token it is. A token that was issued for a login that fails here is not left valid. */
const identify = async (context: CliContext, server: NamedContext, token: string, isIssued: boolean) => {
  const api = HoldfastApi.of(context, { ...serverOfContext(server), token }, server.project);
  try {
    const caller = await api.GET('/v1/session');
    if (typeof caller?.actor !== 'string') throw notHoldfast(server.url);
    return caller;
  } catch (failure) {
    if (isIssued) await revokeOrWarn(context, { ...server, login: { token, method: 'browser', actor: 'the new token' } });
    throw failure;
  }
};

/** Revokes a token that exists only for this login. Returns false, after a warning, if it may still be valid. */
export const revokeOrWarn = async (context: CliContext, named: NamedContext): Promise<boolean> => {
  if (named.login?.method !== 'browser') return true;
  const api = HoldfastApi.of(context, targetOfContext(named));
  const id = named.login.token.split('_')[2] ?? '';
  try {
    await api.DELETE('/v1/tokens/{token}', { params: { path: { token: id }, query: { reason: 'CLI logout' } } });
    return true;
  } catch (failure) {
    if (!(failure instanceof CliFailure)) throw failure;
    if (failure.problem.status === 401) return true;
    context.say(escapeLine(`Warning: ${named.login.actor} may still be valid; revoke it on the dashboard's Tokens page. ${failure.message}`));
    return false;
  }
};

export const warnIfOverridden = (context: CliContext, name: string): void => {
  const other = overrider(context);
  if (other === undefined || (other === 'HOLDFAST_CONTEXT' && context.env[other] === name)) return;
  context.say(`${other} takes precedence over the current context: add --context ${name} to your commands.`);
};

const logout: Leaf<object> = {
  usage: 'logout',
  summary: "Log out: remove the context's token, and revoke it if it came from a browser login",
  examples: ['./holdfast logout', './holdfast logout --context prod'],
  run: async (context) => {
    const all = readContexts(context.env);
    const name = context.options.context ?? (context.env['HOLDFAST_CONTEXT'] || all.current);
    if (name === undefined) throw refused('no-context', 'There is no current context to log out of: name one with --context.');
    const named = findContext(all, name);
    changeContexts(context.env, (now) => withContext(now, { ...named, login: undefined }));
    const isDone = await revokeOrWarn(context, named);
    context.document({ context: named.name, url: named.url, revoked: isDone && named.login?.method === 'browser' });
    context.print(named.login === undefined ? `You were not logged in to ${named.url}.\n` : `Logged out of ${named.url}.\n`);
    if (named.login?.method === 'token') context.say(`${escapeLine(named.login.actor)} stays valid elsewhere until you revoke it.`);
    return isDone ? EXIT.ok : EXIT.failed;
  },
};

const whoami: Leaf<object> = {
  usage: 'whoami',
  summary: 'Show the server, identity, project and role that commands use',
  examples: ['./holdfast whoami', './holdfast whoami --context prod --json'],
  run: async (context) => {
    const api = new HoldfastApi(context);
    const caller = await api.GET('/v1/session');
    const name = chosenContext(context)?.name;
    const { url, tokenFile } = api.target;
    context.document({ ...caller, url, context: name, tokenFile, serverVersion: api.serverVersion });
    const lines = {
      Server: `${url}${api.serverVersion === undefined ? '' : ` (Holdfast ${api.serverVersion})`}`,
      Context: name ?? `none; the token is in ${tokenFile}`,
      Identity: caller.actor,
      Project: caller.project,
      Role: caller.role ?? 'none (installation token)',
      Expires: caller.expiresAt ?? 'never',
    };
    context.printData(
      Object.entries(lines)
        .map(([label, value]) => `${label.padEnd(10)}${escapeLine(value)}\n`)
        .join(''),
    );
  },
};

export const refused = (code: string, detail: string): CliFailure => new CliFailure(EXIT.refused, { title: 'The command was refused', code, detail });
