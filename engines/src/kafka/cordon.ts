// Kafka cannot ban a broker, nor cordon one that is down. So every node's file cordons it, and a setting in the cluster's metadata lifts that for members.
// That setting can be removed while the broker is down, so a node that returns after it was replaced gets no partitions.
import { unlessSilent } from '../kit/node-errors.js';
import type { Cluster } from './cluster.js';
import { CORDON } from './configuration.js';
import { alterSettings, BROKER, brokerSettings, SOURCES } from './settings.js';
import { CODES, CREATE_TOPICS } from './wire/requests.js';
import { REQUEST_MS, type Session } from './wire/session.js';

/** The broker must be registered. */
export const setCordon = async (cluster: Cluster, id: number, isCordoned: boolean): Promise<void> => {
  const value = isCordoned ? null : '';
  const node = cluster.peers.members.find(({ number }) => number === id);
  const own = node && (await cluster.on(node).catch(unlessSilent));
  if (own !== undefined && ((await brokerSettings(own, id, { names: [CORDON], source: SOURCES.broker }))[CORDON] ?? null) === value) return;
  await alterSettings(own ?? (await cluster.activeController()), BROKER, [[String(id), { [CORDON]: value }]]);
};

/** The controller learns of a cordon from the broker's next heartbeat. This asks it with a dry run. */
export const takesPartitions = async (session: Session, id: number): Promise<boolean> => {
  const topic = { name: '__holdfast_dry_run', partitions: -1, copies: -1, assignments: [{ index: 0, replicas: [id] }], settings: [] };
  const { topics } = await session.ask(CREATE_TOPICS, { topics: [topic], timeoutMs: REQUEST_MS, validateOnly: true }, CODES.invalidAssignment);
  return topics[0]?.error === 0;
};

/** Lifts the cordons of running members. Returns what is still awaited. */
export const openBrokers = async (cluster: Cluster, ids: readonly number[]): Promise<string | undefined> => {
  for (const id of ids) await cluster.on(cluster.member(id)).then(() => setCordon(cluster, id, false));
  for (const id of ids) if (!(await takesPartitions(await cluster.any(), id))) return `${cluster.member(id).name} takes no partitions yet`;
  return undefined;
};
