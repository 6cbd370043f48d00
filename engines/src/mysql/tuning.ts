import type { EngineCredentials, EngineNode, EngineTuning, Topology } from '@holdfast/domain';
import { WrongNodeState } from '../kit/node-errors.js';
import { peoplesParametersOf, withDefaults } from '../kit/own-parameters.js';
import type { Dialect } from './dialect.js';
import { membershipOf as galeraMembershipOf } from './galera/configuration.js';
import { MemberServer as GaleraServer } from './galera/member-server.js';
import { membershipOf as groupMembershipOf } from './group-replication/configuration.js';
import { MemberServer as GroupServer } from './group-replication/member-server.js';
import { LAYOUT, roleOf } from './layout.js';
import { Server } from './server.js';
import { withSession } from './session.js';
import { numberOf, tunedVariables } from './sizes.js';
import { mysqlBytesOf } from './spec/variables.js';

/** MariaDB before 11.1 has only the older name. */
const recordedNameOf = (variable: string): string => (variable === 'tx_isolation' ? 'transaction_isolation' : variable);

const known = <Saved>(node: EngineNode, saved: Saved | undefined): Saved => {
  if (saved === undefined) throw new WrongNodeState(node.name, 'it has no data yet.');
  return saved;
};

const writeConfiguration = async (server: Server, topology: Topology, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  if (topology !== 'group') return server.saveRole(node, known(node, await roleOf(node)));
  return server.dialect.software === 'mariadb'
    ? new GaleraServer().save(node, known(node, await galeraMembershipOf(node)), credentials)
    : new GroupServer().save(node, known(node, await groupMembershipOf(node)), credentials);
};

/** Nothing is set on the running server: the threads of replication and the instances of the buffer pool need a restart in any case. */
export const mysqlTuning = (dialect: Dialect, topology: Topology): EngineTuning => ({
  read: async (node, login) => {
    const rows = await withSession(dialect, node, login, (session) => session.query('SHOW GLOBAL VARIABLES'));
    const values = rows.map((row) => [recordedNameOf(row['Variable_name'] ?? ''), row['Value'] ?? ''] as const);
    return withDefaults(node, LAYOUT.parameters, new Map(values));
  },
  apply: async (node, credentials) => {
    const server = new Server(dialect);
    await writeConfiguration(server, topology, node, credentials);
    if (!(await server.isRunning(node))) return [];
    const set = await peoplesParametersOf(node, LAYOUT.parameters);
    // The server derives the instances from the size that it is given.
    const isUsers = (name: string): boolean => typeof set[name.replace('_instances', '_size')] === 'string';
    return withSession(dialect, node, credentials.superuser, async (session) => {
      const pending: string[] = [];
      for (const [name, value] of Object.entries(tunedVariables(dialect, node, topology))) {
        const running = isUsers(name) || value === 'default' ? undefined : await numberOf(session, name);
        if (running !== undefined && running !== Number(mysqlBytesOf(value))) pending.push(name);
      }
      return pending;
    });
  },
});
