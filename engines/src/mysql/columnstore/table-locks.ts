// A failed rollback or an abandoned load keeps its table locked, while the controller reports that it takes writes.
import type { Machine } from '@holdfast/domain';
import { LAYOUT } from './layout.js';

const OLD_LOCKS = `${LAYOUT.run}/old-locks`;
const LOCKED =
  'A table has been locked for over an hour, and takes no other writes. SELECT calviewtablelock(DATABASE, TABLE) shows by whom. ' +
  'End that load or transaction, or run ./holdfast clusters reboot CLUSTER --allow-downtime.';

export const findOldLocks = async (machine: Machine): Promise<string[]> => ((await machine.fileExists(OLD_LOCKS)) ? [LOCKED] : []);
