import { escape } from 'mysql2';
import type { Configured, EngineCredentials, EngineNode, LoginWithOwnPassword, NodeSettings, ServerParameters } from '@holdfast/domain';
import { ParameterRefused, WrongNodeState } from '../../engine-support/node-errors.js';
import { changeParameters } from '../../engine-support/own-parameters.js';
import { ensureUsers } from './accounts.js';
import { renderParameters } from './configuration.js';
import type { Dialect } from './dialect.js';
import { LAYOUT, roleOf } from './layout.js';
import type { Server } from './server.js';
import { errorCode, isConnectionProblem, type Login, type Session, withSession } from './session.js';

/** Parameters on the node itself; users and their passwords on a primary, from where replicas get them. All that is open takes effect at once. */
export const configure = async (server: Server, node: EngineNode, settings: NodeSettings, credentials: EngineCredentials): Promise<Configured> => {
  const role = await roleOf(node);
  if (role === undefined) throw new WrongNodeState(node.name, 'it has no data yet.');
  // The configuration of an earlier version does not include the file of parameters.
  await server.saveRole(node, role);
  return configureServer(server.dialect, node, settings, credentials, role.role === 'primary');
};

/** @param keepsUsers whether this server makes the users of all */
export const configureServer = (
  dialect: Dialect,
  node: EngineNode,
  { parameters = {}, resetPasswords = [] }: NodeSettings,
  credentials: EngineCredentials,
  keepsUsers: boolean,
): Promise<Configured> =>
  withSession(dialect, node, credentials.superuser, async (session) => {
    await setParameters(session, node, parameters);
    if (!keepsUsers) return { restartNeeded: [], changedPasswords: [] };
    await ensureUsers(session, credentials);
    const logins = loginsOf(credentials);
    for (const [kind, login] of logins) if (resetPasswords.includes(kind)) await session.query(`ALTER USER ${escape(login.user)}@'%' ${dialect.identifiedBy(login, credentials)}`);
    const changedPasswords: LoginWithOwnPassword[] = [];
    for (const [kind, login] of logins) if (!(await isLetIn(dialect, node, login))) changedPasswords.push(kind);
    return { restartNeeded: [], changedPasswords };
  });

export const loginsOf = ({ application, administrator }: EngineCredentials): (readonly [LoginWithOwnPassword, Login])[] => [
  ['application', application],
  ...(administrator === undefined ? [] : [['administrator', { user: administrator.username, password: administrator.password }] as const]),
];

const isLetIn = async (dialect: Dialect, node: EngineNode, { user, password }: Login): Promise<boolean> => {
  try {
    await withSession(dialect, node, { user, password }, (session) => session.query('SELECT 1'));
    return true;
  } catch (error) {
    if (errorCode(error) === 'ER_ACCESS_DENIED_ERROR') return false;
    throw error;
  }
};

/** What option files read otherwise than it is written. */
const UNWRITABLE = /["\\\r\n\0]/;

const setParameters = async (session: Session, node: EngineNode, parameters: ServerParameters): Promise<void> => {
  const unwritable = Object.entries(parameters).find(([, value]) => value !== null && UNWRITABLE.test(value));
  if (unwritable !== undefined) throw new ParameterRefused(node.name, `a value of ${unwritable[0]} has no quotes, backslashes and line breaks.`);
  await changeParameters(node, parameters, {
    path: LAYOUT.parameters,
    family: 'mysql',
    render: (set) => renderParameters(session.dialect, set),
    read: async (name) => (await session.query(`SELECT @@global.${name} AS value`))[0]?.['value'] ?? '',
    // Servers do not take a number that is written as a text.
    tell: async (name, value) => void (await session.query(`SET GLOBAL ${name} = ${/^-?\d+(\.\d+)?$/.test(value) ? value : escape(value)}`)),
    isConnectionProblem,
  });
};
