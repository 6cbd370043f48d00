// The primary that takes no writes follows the other set through a migration's relay on its own machine: see engines/src/redis/README.md.
import {
  bytesInWords,
  type EngineNode,
  type MigrationJob,
  MigrationRefused,
  type ReplicationReading,
  type UpgradeCall,
  type UpgradeJob,
  type UpgradeNodes,
  type UpgradeSide,
} from '@holdfast/domain';
import { waitFor } from '@holdfast/infra/waiting';
import { peerOf } from '../../kit/members.js';
import { onNodes, opposite } from '../../kit/upgrade-sides.js';
import { MIGRATION_HOST } from '../info.js';
import { follows, grant, relayFor, relayMessages, runRelay } from '../migration/links.js';
import type { Setting, Word } from '../migration/node-program.js';
import { replicatedCommands } from '../migration/replicated-commands.js';
import { INFO, mebibytes, nodeServer, passwordOf, type SideState, sideStateIn } from '../migration/sides.js';
import { type Session, withSession } from '../session.js';
import { lastingRefusal, whyDown } from '../migration/standstill.js';

const POLL_MS = 50;
/** After a promotion, each of up to three servers in a chain reconnects within a second. */
export const RECONNECT_MS = 6_000;
/** Counts the replicated writes that a server could not apply. It goes on without them. */
export const FAILED_WRITES = 'unexpected_error_replies';

/** Describes a set of nodes as the target of a migration. Without a `source`, it serves only calls that contact none. */
export const asTarget = ({ id, credentials, signal, log }: UpgradeCall, { primary, replicas }: UpgradeNodes, source = primary): MigrationJob => ({
  ...{ id, credentials, signal, replicas, target: primary, reversePassword: '' },
  method: 'live',
  source: {
    ...{ ...peerOf(source), ...credentials.superuser, databases: [], excludedTables: [] },
    ...(source.authority === undefined ? { tls: 'disable' } : { tls: 'verify-full', authority: source.authority }),
  },
  log: ({ level, text }) => log(level, text),
});

export const into = (job: UpgradeJob, reader: UpgradeSide): MigrationJob => asTarget(job, job[reader], job[opposite(reader)].primary);

export const stateIn = async (session: Session): Promise<SideState> => sideStateIn(await session.text(...INFO));

export const stateOn = ({ credentials }: UpgradeCall, node: EngineNode): Promise<SideState> => withSession(node, credentials.superuser, stateIn);

/** Starts the relay from which `reader` replicates. It reads from replicas, so that it does not count for WAIT and min-replicas-to-write. */
export const startRelay = async (job: UpgradeJob, reader: UpgradeSide, { allowsFullCopy = false } = {}): Promise<void> => {
  const [link, writers] = [into(job, reader), job[opposite(reader)]];
  const { primary, replicas } = writers;
  if (replicas.length === 0 && (await stateOn(job, primary)).minReplicasToWrite) {
    throw new MigrationRefused(`${primary.name} is synchronous, and none of its replicas can be reached. Bring one back, and try again.`);
  }
  await grant(link, link.target, ['+info']);
  await onNodes(job, writers, (node) => grant(link, node, ['+info', '+psync', '+replconf']));
  const serverOf = (node: EngineNode): Word[] => [node.name, ...nodeServer(link, node).slice(1)];
  const open: Setting[] = [
    ['mode', 'relay'],
    ['listen', link.target.machine.addresses.bind, relayFor(link, 'target').port, ''],
    ['announce', MIGRATION_HOST],
    ...(replicas.length > 0 ? [['only-replicas'] as const] : []),
    ['allowed', ...(await replicatedCommands(link, 'target'))],
    ['no-full-copy', allowsFullCopy ? '' : 'It keeps its data, but can no longer take over. Finish the upgrade.'],
  ];
  const secret: Setting[] = [
    ['password', passwordOf(link)],
    ['downstream', ...serverOf(link.target)],
  ];
  await runRelay(link, 'target', open, secret, (replicas.length > 0 ? replicas : [primary]).map(serverOf));
};

export const whyIncomplete = ({ name }: EngineNode, state: SideState): string | undefined =>
  state.number(FAILED_WRITES) === 0
    ? undefined
    : `${name} could not apply ${state.number(FAILED_WRITES)} writes, so it cannot take over. Its log names the commands.`;

export interface Link extends ReplicationReading {
  readonly writing: SideState;
  readonly reading: SideState;
}

/** Throws if a primary does not answer. */
export const readLink = async (job: UpgradeJob, writer: UpgradeSide): Promise<Link> => {
  const link = into(job, opposite(writer));
  const { name } = link.target;
  const writing = await stateOn(job, job[writer].primary);
  const [reading, messages] = await Promise.all([stateOn(job, link.target), relayMessages(link, 'target')]);
  const readAgain = (): Promise<SideState> => stateOn(job, link.target);
  const findProblem = async (): Promise<string | undefined> => {
    if (!follows(link, 'target', reading)) return `${name} does not replicate from the ${writer} nodes.`;
    if (reading.syncing || reading.loading) return `${name} is loading its data. Wait for it to finish.`;
    if (reading.linkUp && reading.replid === writing.replid) return whyIncomplete(link.target, reading);
    const reason = await whyDown(messages, { writing, reading }, readAgain);
    return reason ?? `${name} is not connected to the ${writer} nodes. Check that their replicas are healthy.`;
  };
  const problem = (await findProblem()) ?? (await lastingRefusal(messages, { writing, reading }, readAgain));
  const lagBytes = Math.max(0, writing.offset - reading.offset);
  return {
    ...(problem === undefined ? { lagBytes, ...(lagBytes === 0 && { lagMs: 0 }) } : { problem }),
    retention: `Replication continues after an interruption of up to ${mebibytes(writing.number('repl_backlog_size'))} of writes.`,
    ...{ messages, writing, reading },
  };
};

/** Waits until the other side's primary has all that `writer` had at the call, and returns its state. */
export const waitUntilLevel = (job: UpgradeJob, writer: UpgradeSide, timeoutMs: number): Promise<SideState> => {
  let [goal, why, workedAt] = [undefined as SideState | undefined, '', performance.now()];
  const look = async (): Promise<SideState | undefined> => {
    const { problem, lagBytes = 0, writing, reading } = await readLink(job, writer);
    if (goal?.replid !== writing.replid) goal = writing;
    if (problem === undefined && reading.offset >= goal.offset) return reading;
    why = problem ?? `The ${opposite(writer)} nodes are still ${bytesInWords(lagBytes)} behind after ${timeoutMs / 1000} s. Try again when clients write less.`;
    if (problem === undefined || reading.syncing || reading.loading) workedAt = performance.now();
    if (performance.now() - workedAt > RECONNECT_MS) throw new MigrationRefused(why);
    return undefined;
  };
  return waitFor(look, { timeoutMs, intervalMs: POLL_MS, signal: job.signal, onTimeout: () => new MigrationRefused(why) });
};
