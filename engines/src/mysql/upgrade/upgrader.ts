import type { LiveUpgrader } from '@holdfast/domain';
import { onNodes } from '../../kit/upgrade-sides.js';
import { removeReplicas } from '../accounts.js';
import type { Dialect } from '../dialect.js';
import { LAYOUT, roleOf } from '../layout.js';
import { Server } from '../server.js';
import { messageOf } from '../session.js';
import { checkNewNodes, checkOldNodes } from './checks.js';
import { compare } from './compare.js';
import { copy, removeCopy } from './copy.js';
import { accountOf, onPrimaries, onServer, readLink, stopFollowing } from './link.js';
import { handOver, open, prepare, takeBack } from './switch.js';
import { tryDefinitions } from './trial.js';

/** Upgrades a copy of the files, which then replicates. See docs/how-to/upgrade-a-cluster.md#mysql-and-mariadb. */
export const mysqlUpgrader = (dialect: Dialect): LiveUpgrader => {
  const server = new Server(dialect);
  return {
    check: (call, { primary }, version) => onServer(dialect, call, primary, (session) => checkOldNodes(session, primary, version)),
    checkNewNodes: async (job) => {
      const { checks, notice } = await onServer(dialect, job, job.old.primary, (session) =>
        tryDefinitions(session, { node: job.old.primary, programs: server }, { node: job.new.primary, programs: server }, job.signal),
      );
      if (notice !== undefined) job.log('warning', notice);
      return [...checks, ...(await onPrimaries(dialect, job, 'old', checkNewNodes))];
    },
    copy: (job, onTables) => copy(server, job, onTables),
    observe: (job, writer) => onPrimaries(dialect, job, writer, readLink).catch((error: unknown) => ({ problem: messageOf(error), messages: [] })),
    compare: (job, writer, onTables) => compare(server, job, writer, onTables),
    prepare: (job, from, { reverse }) => prepare(server, job, from, reverse),
    handOver: (job, from, { reverse, timeoutMs }) => handOver(server, job, from, reverse, timeoutMs),
    takeBack: (job, from) => takeBack(server, job, from),
    open: (call, _side, { primary }) => open(server, call, primary),
    isFenced: async (_call, _side, { primary }) => (await roleOf(primary))?.isStandby === true,
    cleanUp: (call, _side, nodes) =>
      onNodes(call, nodes, async (node) => {
        await removeCopy(call, node);
        if (await node.machine.fileExists(LAYOUT.unfinished)) return;
        const role = await roleOf(node);
        if (role?.hasWayBack) await server.saveRole(node, { ...role, hasWayBack: undefined });
        await onServer(dialect, call, node, async (session) => {
          if (node === nodes.primary) await stopFollowing(session);
          await removeReplicas(session, [accountOf(call)]);
        });
      }),
  };
};
