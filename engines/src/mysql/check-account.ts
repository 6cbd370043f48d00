import { CHECK_ACCOUNT, type EngineCredentials, type EngineNode, type PasswordLogin } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { escape } from 'mysql2';
import type { Dialect } from './dialect.js';
import { LAYOUT } from './layout.js';
import type { Session } from './session.js';
import { killConnection, listConnections } from './state.js';

/** Undefined while the endpoint's check cannot prove a password. */
export const checkLoginOf = ({ checkPassword: password, isCheckOpen }: EngineCredentials): PasswordLogin | undefined =>
  password === undefined || isCheckOpen === true ? undefined : { user: CHECK_ACCOUNT, password };

/** The clause that identifies the health check's account. */
export const checkIdentifiedBy = (dialect: Dialect, credentials: EngineCredentials): string => {
  const login = checkLoginOf(credentials);
  return login === undefined ? dialect.noPassword : dialect.identifiedBy(login, credentials);
};

export const isCheckOpenOn = async (dialect: Dialect, { machine }: EngineNode): Promise<boolean> =>
  (await readIfThere(machine, LAYOUT.accounts))?.includes(dialect.noPassword) === true;

/** Gives this server's health check account its password, now and at later starts. Each server has its own copy of the account. */
export const closeCheckAccount = async (session: Session, { machine }: EngineNode, credentials: EngineCredentials, isGalera: boolean): Promise<void> => {
  const { dialect } = session;
  const login = checkLoginOf(credentials);
  if (login === undefined) return;
  const identified = dialect.identifiedBy(login, credentials);
  const atStart = await readIfThere(machine, LAYOUT.accounts);
  if (atStart?.includes(dialect.noPassword) === true) {
    await machine.writeFile(LAYOUT.accounts, atStart.split(dialect.noPassword).join(identified), { mode: 0o600 });
  }
  const [account] = await session.query("SELECT authentication_string AS hash FROM mysql.user WHERE User = ? AND Host = '%'", [login.user]);
  if (account === undefined || account['hash'] === dialect.passwords.hashOf(login, credentials)) return;
  if (isGalera) await session.query('SET SESSION wsrep_on = OFF');
  await dialect.editAccounts(session, async () => void (await session.query(`ALTER USER ${escape(login.user)}@'%' ${identified}`)));
  // Such a session could change the password again.
  for (const { id, user } of await listConnections(session)) if (user === login.user) await killConnection(session, id);
};
