// A stuck WAL summarizer retains WAL without a limit. This service turns it off, also while Holdfast is down.
import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { ownClientEnvironment } from './archiving.js';
import type { Server } from './server.js';
import { isSummarizing, stopStuckSummarizer, STUCK_SUMMARIZER } from './settings.js';
import { withSession } from './sql.js';

export const SUMMARIZER_GUARD = 'postgresql-summarizer-guard';
const SCRIPT = readScript(import.meta.url, 'scripts/guard-summarizer.sh');

export const guardSummarizer = async (server: Server, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  if (!(await withSession(node, credentials.superuser, async (session) => !(await stopStuckSummarizer(node, session)) && isSummarizing(node, session)))) return;
  await node.machine.ensureService({
    name: SUMMARIZER_GUARD,
    argv: ['/bin/sh', '-c', SCRIPT, 'sh', await server.program(node, 'psql'), STUCK_SUMMARIZER.replaceAll(/\s+/g, ' ')],
    env: ownClientEnvironment(node, credentials),
    stopSignal: 'SIGTERM',
  });
};
