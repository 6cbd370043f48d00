import type { EngineNode } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { LAYOUT } from './layout.js';

const READ_TIMEOUT_MS = 30_000;

const FIRST_GTID = readScript(import.meta.url, 'scripts/first-gtid.pl');

/**
 * Returns the first GTID that the node's binary log still has, or undefined for an empty log.
 *
 * Reads the files, because SHOW BINARY LOGS and SHOW BINLOG EVENTS need the log's lock. While one commit waits for a replica, the next holds that
 * lock, so a new primary would never answer the check for the replica that it waits for.
 */
export const firstInLog = async ({ machine }: EngineNode): Promise<string | undefined> =>
  (await machine.run({ argv: ['perl', '-e', FIRST_GTID, LAYOUT.data], timeoutMs: READ_TIMEOUT_MS })).stdout || undefined;
