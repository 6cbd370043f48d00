// A replica confirms a commit once it is in its relay log, which it neither syncs nor keeps over a restart.
import { setTimeout as sleep } from 'node:timers/promises';
import type { EngineNode } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { LAYOUT } from './layout.js';
import type { Session } from './session.js';
import { readState } from './state.js';

/** Names the one start of the server before which its whole relay log was applied. */
const APPLIED_NOTE = 'relay-log-applied';
const APPLY_MS = 10_000;
const POLL_MS = 50;

/** Every start begins a new file of the binary log, and every copy has a new server id. */
const nameOfStart = async (session: Session, { machine }: EngineNode, startsAhead: number): Promise<string> => {
  const [own] = await session.query('SELECT @@global.server_id AS id');
  const index = await machine.readFile(`${LAYOUT.data}/binlog.index`);
  return `${own?.['id']} ${Number(index.slice(index.lastIndexOf('.') + 1)) + startsAhead}`;
};

/** Reports whether the replica has discarded its relay log at a start, and has not reached its primary since. */
export const mayHaveLostLog = async (session: Session, node: EngineNode): Promise<boolean> =>
  (await readState(session)).receivedUpTo?.serverId === '0' && (await readIfThere(node.machine, APPLIED_NOTE)) !== (await nameOfStart(session, node, 0));

/** Call when the whole relay log is applied, before a change of upstream, which `mayHaveLostLog` would otherwise take for a restart. */
export const noteApplied = async (session: Session, node: EngineNode): Promise<void> => {
  if (!(await mayHaveLostLog(session, node))) await node.machine.writeFile(APPLIED_NOTE, await nameOfStart(session, node, 0));
};

/** Call right before a replica is stopped. One that needs too long is stopped all the same, and `mayHaveLostLog` then says so. */
export const applyBeforeStop = async (session: Session, node: EngineNode): Promise<void> => {
  if ((await readState(session)).upstream === undefined || (await mayHaveLostLog(session, node))) return;
  await node.machine.assertFencingToken();
  await session.query('STOP REPLICA IO_THREAD');
  for (const deadline = performance.now() + APPLY_MS; performance.now() < deadline; await sleep(POLL_MS)) {
    const { applied, upstream } = await readState(session);
    if (session.dialect.hasReached(applied, upstream?.received ?? '')) return node.machine.writeFile(APPLIED_NOTE, await nameOfStart(session, node, 1));
    if (upstream?.applying !== true) return;
  }
};
