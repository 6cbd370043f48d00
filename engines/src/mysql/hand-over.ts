import type { EngineCredentials, EngineHandOver, EngineNode } from '@holdfast/domain';
import { escape } from 'mysql2';
import { acceptedOf, removeOwnTools } from '../kit/hand-over.js';
import { backupLogin, listReplicaAccounts, renderAccounts, reserveReplica, toolLogin, toolPassword } from './accounts.js';
import { BinlogArchiving } from './backups/archiver.js';
import type { Dialect } from './dialect.js';
import { renderMemberAccounts as renderGaleraAccounts } from './galera/member-server.js';
import { memberAccountsOf, RECOVERY_CHANNEL } from './group-replication/configuration.js';
import { LAYOUT } from './layout.js';
import { Server } from './server.js';
import { isAccessDenied, withSession, type Session } from './session.js';
import { readState } from './state.js';

/** Gives the new passwords to what logs in with them, and returns the statements that set up the accounts at each start. */
type Adoption = (session: Session, node: EngineNode, ours: EngineCredentials, theirs: EngineCredentials) => Promise<string>;

export const replicatedHandOver = (dialect: Dialect): EngineHandOver => handOver(dialect, inReplication);
export const groupHandOver = (dialect: Dialect): EngineHandOver => handOver(dialect, dialect.software === 'mysql' ? inGroupReplication : inGalera);

/** Each server has its own copy of these accounts. */
const handOver = (dialect: Dialect, adopt: Adoption): EngineHandOver => ({
  replicationPasswordOf: toolPassword,
  apply: async (node, ours, theirs) => {
    const { superuser } = await acceptedOf(ours, theirs, (login) => withSession(dialect, node, login, (session) => session.query('SELECT 1')), isAccessDenied);
    await new BinlogArchiving(new Server(dialect)).stop(node);
    await withSession(dialect, node, superuser, async (session) => {
      if (adopt === inGalera) await session.query('SET SESSION wsrep_on = OFF');
      await dialect.editAccounts(session, async () => {
        for (const login of [backupLogin(theirs), theirs.superuser])
          await session.query(`ALTER USER ${escape(login.user)}@'%' ${dialect.identifiedBy(login, theirs)}`);
      });
      await node.machine.writeFile(LAYOUT.accounts, await adopt(session, node, ours, theirs), { mode: 0o600 });
    });
    await removeOwnTools(node);
  },
});

const inReplication: Adoption = async (session, node, _, theirs) => {
  const { dialect } = session;
  const server = new Server(dialect);
  await server.guardShutdown(node, theirs);
  // On replicas too, so that the owner can promote any of them.
  for (const { name } of node.members ?? []) if (name !== node.name) await reserveReplica(dialect, node, name, theirs);
  if ((await readState(session)).upstream !== undefined) {
    const [stop, change] =
      dialect.software === 'mysql'
        ? ['STOP REPLICA IO_THREAD', 'CHANGE REPLICATION SOURCE TO SOURCE_PASSWORD = ?']
        : ['STOP REPLICA', 'CHANGE MASTER TO MASTER_PASSWORD = ?'];
    await session.query(stop);
    await session.query(change, [toolPassword(theirs)]);
    await session.query('START REPLICA');
  }
  return `${renderAccounts(dialect, theirs)}${dialect.checkAccount(theirs)}`;
};

const inGroupReplication: Adoption = async (session, node, _, theirs) => {
  const { dialect } = session;
  await dialect.editAccounts(session, async () => {
    for (const user of await listReplicaAccounts(session))
      await session.query(`ALTER USER ${escape(user)}@'%' ${dialect.identifiedBy(toolLogin(user, theirs), theirs)}`);
  });
  await session.query('CHANGE REPLICATION SOURCE TO SOURCE_PASSWORD = ? FOR CHANNEL ?', [toolPassword(theirs), RECOVERY_CHANNEL]);
  return memberAccountsOf(theirs, node);
};

const inGalera: Adoption = async (session, { machine }, ours, theirs) => {
  const { user, password } = backupLogin(theirs);
  await session.query('SET GLOBAL wsrep_sst_auth = ?', [`${user}:${password}`]);
  await machine.writeFile(LAYOUT.config, (await machine.readFile(LAYOUT.config)).replaceAll(toolPassword(ours), password), { mode: 0o600 });
  return renderGaleraAccounts(theirs);
};
