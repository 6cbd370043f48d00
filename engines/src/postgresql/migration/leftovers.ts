// What a migration leaves on a node that was the primary.
import type { EngineNode } from '@holdfast/domain';
import { removeCopyJob } from '../../kit/migration-copy.js';
import { LAYOUT } from '../layout.js';
import { removeWorkFolder } from '../sandbox.js';

/** Removes the source's password, and an unfinished copy. That must never be continued, because the next primary creates the source's slots anew. */
export const removeMigrationFiles = async (node: EngineNode): Promise<void> => {
  await removeCopyJob(node.machine);
  await removeWorkFolder(node, LAYOUT.baseCopy);
  await node.machine.removePath(LAYOUT.migration);
};
