// When MySQL shuts down without a connected replica, it acknowledges the commits that wait for one. No setting prevents that.
import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { readScript, withArguments } from '@holdfast/infra/scripts';
import { backupLogin } from './accounts.js';
import { SERVICE } from './layout.js';
import type { Session } from './session.js';

const STOP = readScript(import.meta.url, 'scripts/stop-server.sh');

/** For the shutdown of the host: see `ServiceSpec`. */
export const writeStopScript = ({ machine }: EngineNode, client: string, credentials: EngineCredentials): Promise<void> => {
  const { user, password } = backupLogin(credentials);
  return machine.writeFile(`stop-${SERVICE}.sh`, withArguments(STOP, [client, user, password]), { mode: 0o600 });
};

/** For a stop by Holdfast. Disconnects all clients, and admits none until the next start, unless their commits are being confirmed. */
export const dismissWaitingClients = async (session: Session, { machine }: EngineNode): Promise<void> => {
  const count = async (name: string): Promise<number> => Number((await session.query(`SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_source_${name}'`))[0]?.['Value']);
  if ((await count('clients')) > 0 && (await count('wait_sessions')) === 0) return;
  await machine.assertFencingToken();
  await session.query('SET GLOBAL offline_mode = 1');
};
