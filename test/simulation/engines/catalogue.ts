import type { ServerAddress } from '@holdfast/domain';
import { NodeNotAnswering, WrongNodeState } from '../../../engines/src/kit/node-errors.js';
import type { Data } from '../world/data.js';
import type { Server } from '../world/server.js';
import type { World } from '../world/world.js';
import { Member } from './group/member.js';

const STATEMENT_TIMEOUT_MS = 30_000;

export const dataOf = ({ name, data }: Server): Data => {
  if (data === undefined) throw new WrongNodeState(name, 'it has no data.');
  return data;
};

export const dataAt = (world: World, node: ServerAddress): Data => dataOf(world.connect(node));

/** Changes the catalogue as the superuser, and waits for synchronous replicas. `undefined` removes a key. */
export const commit = async (world: World, server: Server, changes: Readonly<Record<string, unknown>>): Promise<void> => {
  const noAnswer = (): Error => new NodeNotAnswering(server.name, server.host.address, 'the commit was not confirmed', 'ETIMEDOUT');
  if (!server.answers) throw noAnswer();
  if (server.role !== 'primary' || (server instanceof Member && !server.takesWrites)) throw new WrongNodeState(server.name, 'it is read-only.');
  const data = dataOf(server);
  const changed = Object.entries(changes).filter(([key, value]) => data.get(key) !== value);
  if (changed.length === 0) return;
  for (const [key, value] of changed) world.put(data, key, value);
  const { length } = data.log;
  const hasIt = (other: Server): boolean => other.upstream === server && (other.data?.log.length ?? 0) >= length;
  const isConfirmed = (): boolean => world.serversOf(server.host.request.clusterId).filter(hasIt).length >= server.sync.required;
  await world.until(() => isConfirmed() || !server.answers, STATEMENT_TIMEOUT_MS);
  if (!isConfirmed()) throw noAnswer();
};
