// Keeps this computer's context pointed at the members.
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { gatewayUrlOf, MEMBER } from '@holdfast/infra/member';
import { allEnded } from '@holdfast/infra/waiting';
import { HoldfastApi } from '../client/holdfast-api.js';
import { targetOfContext } from '../client/target.js';
import { changeContexts, contextsFile, readContexts, withContext, type NamedContext } from '../login/contexts-file.js';
import { warnIfOverridden } from '../login/index.js';
import { CliFailure } from '../problem.js';
import type { Members } from './members.js';
import { nameOf, type Roster, type RosterMember } from './roster.js';
import type { Server } from './server.js';
import { DEFAULT_BACKUP_FOLDER } from './settings.js';

/** The user's own certificate is valid only for its name. */
const contextOf = ({ id, members, authority, settings: { name, apiCertificate } }: Roster): NamedContext => {
  const urls = members.map((member) => gatewayUrlOf({ ...member, name: nameOf(member), host: (apiCertificate && name) ?? member.host }));
  const [url = '', ...otherUrls] = new Set(urls);
  return { name: `holdfast-${id.slice(0, 4)}`, url, otherUrls, ...(apiCertificate === undefined && { authority: authority.certificate }) };
};

const TOKEN_FILE = `${MEMBER.home}/admin-token`;

/** A token, and its actor or why the API cannot be used with it. */
interface Tried {
  readonly token: string;
  readonly actor?: string;
  readonly failure?: CliFailure;
}

const loggedIn = (roster: Roster, { token, actor = 'token:admin' }: Tried): NamedContext => ({
  ...contextOf(roster),
  login: { token, method: 'token', actor },
});

const tryToken = async ({ roster, session }: Members, token: string): Promise<Tried> => {
  try {
    const { actor } = await HoldfastApi.of(session.context, targetOfContext(loggedIn(roster, { token }))).GET('/v1/session');
    return { token, actor };
  } catch (failure) {
    if (!(failure instanceof CliFailure)) throw failure;
    return { token, failure };
  }
};

const readToken = (server: Server): Promise<string> => server.run('Reading the token', ['show', TOKEN_FILE]);
const tokenOn = async (server: Server): Promise<string> => ((await server.has(TOKEN_FILE)) ? readToken(server) : '');

const putToken = (servers: readonly Server[], token: string): Promise<unknown> => allEnded(servers.map((server) => server.put({ [TOKEN_FILE]: `${token}\n` })));

/** Has the active member create the administrator's token, and copies it to all. */
export const createToken = async (members: Members, active: RosterMember): Promise<void> => {
  await members.tell(active, "Creating the administrator's token", 'token');
  await putToken(members.servers, await readToken(members.serverOf(active)));
};

/** `member token` renews only the active member's copy. Returns a copy that the API accepts, and replaces those that it rejects. */
const shareToken = async (members: Members): Promise<Tried> => {
  const tried = await allEnded(members.servers.map(async (server) => ({ server, ...(await tryToken(members, await tokenOn(server))) })));
  const accepted = tried.find(({ failure }) => failure === undefined);
  if (accepted === undefined) return tried[0] ?? { token: '' };
  const rejected = tried.filter(({ failure }) => failure?.problem.code === 'unauthenticated').map(({ server }) => server);
  await putToken(rejected, accepted.token);
  return accepted;
};

/** Logs in as the first administrator, and says how to go on. */
export const logIn = async (members: Members): Promise<void> => {
  const { roster, session } = members;
  const { context } = session;
  session.remember(roster);
  const tried = await shareToken(members);
  const named = loggedIn(roster, tried);
  changeContexts(context.env, (all) => ({ ...withContext(all, named), current: named.name }));
  const authorityFile = join(dirname(contextsFile(context.env)), `${named.name}.crt`);
  writeFileSync(authorityFile, roster.authority.certificate);
  if (tried.failure !== undefined) context.say(`Warning: Holdfast runs, but this computer cannot use its API. ${tried.failure.message}`);
  const [urls, { to }] = [[named.url, ...(named.otherUrls ?? [])], roster.settings.backups];
  context.document({ context: named.name, urls, authorityFile, backupFolder: to });
  context.print(
    [
      `Dashboard, API  ${urls.join('  ')}`,
      `Authority       ${authorityFile}`,
      `Context         ${named.name}`,
      `Backups         ${to}${to === DEFAULT_BACKUP_FOLDER ? ' on the servers. To keep a copy elsewhere: ./holdfast control-plane download --to FOLDER' : ''}`,
      '',
      'Next: ./holdfast doctor   or   ./holdfast hosts add --help\n',
    ].join('\n'),
  );
  warnIfOverridden(context, named.name);
};

/** After the members or their certificate have changed. A context of the user's with one address may name a load balancer. */
export const updateContext = ({ roster, session: { context } }: Members): void => {
  const now = contextOf(roster);
  const former = readContexts(context.env).contexts.filter(
    ({ name, authority, otherUrls = [] }) => name === now.name || (otherUrls.length > 0 && authority?.trim() === roster.authority.certificate.trim()),
  );
  for (const { name, project, login } of former) changeContexts(context.env, (all) => withContext(all, { ...now, name, project, login }));
};
