import { CommandFailed, type EngineNode, type PeerWait } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { callHttp } from '../kit/http.js';
import { fieldOf, LOG_TAIL_LINES, StopTimedOut } from '../kit/node-errors.js';
import { awaitPeers } from '../kit/peer-wait.js';
import { LAYOUT, SERVICE, SOFTWARE } from './layout.js';

/** The server gives up a clean stop after 30 seconds. */
const STOP_MS = 60_000;
/** Exists while the server is stopped for a last backup. Holds the bytes of memory that it used. */
export const CLOSED = 'closed-for-backup';

const STARTER = readScript(import.meta.url, 'start-influxdb.sh');

export const programsOf = async ({ machine, engineVersion }: EngineNode): Promise<string> =>
  (await machine.ensureSoftware(SOFTWARE, engineVersion)).binDirectory;

export const isRunning = async ({ machine }: EngineNode): Promise<boolean> => (await machine.serviceStatus(SERVICE)).state === 'running';

export const ensureRunning = async (node: EngineNode): Promise<void> => {
  const { machine, engineVersion } = node;
  if (await isRunning(node)) return;
  const [programs] = await Promise.all([programsOf(node), machine.writeFile(LAYOUT.starter, STARTER), machine.removePath(CLOSED)]);
  await machine.ensureService({
    name: SERVICE,
    argv: ['sh', `${machine.dataDirectory}/${LAYOUT.starter}`, `${programs}/influxd`, engineVersion],
    stopSignal: engineVersion === '1' ? 'SIGTERM' : 'SIGINT',
  });
};

/** The server listens only when it has opened all shards. */
export const awaitServing = (node: EngineNode, wait: PeerWait): Promise<void> =>
  awaitPeers(wait, () => callHttp(node, undefined, { path: '/ping' }).then(() => undefined), { service: SERVICE, nodes: [node] });

export const refusesConnections = (node: EngineNode): Promise<boolean> =>
  callHttp(node, undefined, { path: '/ping' }).then(
    () => false,
    (error: unknown) => fieldOf(error, 'code') === 'ECONNREFUSED',
  );

export const stopServer = async ({ machine, name }: EngineNode, timeoutMs = STOP_MS): Promise<void> => {
  try {
    await machine.stopService(SERVICE, { timeoutMs, killAfterTimeout: false });
  } catch (error) {
    if (!(error instanceof CommandFailed)) throw error;
    throw new StopTimedOut(name, `it did not stop in ${timeoutMs} ms.`, await machine.serviceLog(SERVICE, LOG_TAIL_LINES));
  }
};
