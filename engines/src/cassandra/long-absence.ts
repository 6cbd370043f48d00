// A node that was away for longer than gc_grace_seconds has rows whose deletion the others have forgotten, and repairs would spread them again.
import type { EngineNode, Peers } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { allEnded } from '@holdfast/infra/waiting';
import { WrongNodeState } from '../kit/node-errors.js';
import { LAYOUT, TOOL_TIMEOUT_MS } from './layout.js';

const IS_STALE = readScript(import.meta.url, 'is-stale.sh');
export const REFUSAL = `its server has not run for ten days, and could bring deleted rows back. Replace the node, or accept that with: touch ${LAYOUT.storage}`;

const isStale = async ({ machine }: EngineNode): Promise<boolean> =>
  (await machine.exec({ argv: ['sh', '-c', IS_STALE], timeoutMs: TOOL_TIMEOUT_MS })).exitCode === 0;

const PARDON = `${LAYOUT.storage}/all-were-down`;

/** Also true once another call has found so, because members start together. */
const wasDownToo = async (node: EngineNode): Promise<boolean> =>
  (await isStale(node)) || (await node.machine.exec({ argv: ['find', PARDON, '-mmin', '-60'], timeoutMs: TOOL_TIMEOUT_MS })).stdout !== '';

/** If the whole cluster was down, nobody has missed a deletion. */
export const requireRecent = async (node: EngineNode, { members, unreachable }: Peers): Promise<void> => {
  if (!(await isStale(node))) return;
  if (unreachable.length > 0 || (await allEnded(members.map(wasDownToo))).includes(false)) throw new WrongNodeState(node.name, REFUSAL);
  await allEnded(members.map(({ machine }) => machine.writeFile(PARDON, '')));
};
