import { setTimeout as delay } from 'node:timers/promises';
import { CLUSTER_FOLD, CLUSTER_STREAM_PREFIX, messageOf, neededReplicas, type EventStore } from '@holdfast/domain';
import type { CliContext } from '../context.js';
import { escapeLine } from '../output/format.js';
import { withStorage } from '../stack/stack-places.js';
import type { Stack } from '../stack/stack.js';

/** An event store that hangs may be the reason for stopping Holdfast. */
const PATIENCE_MS = 10_000;

/** Names the nodes other than primaries whose loss stops writes while no worker runs. Never throws for an event store that cannot be read. */
export const warnOfUnwatched = async (context: CliContext, stack: Stack): Promise<void> => {
  const store = await stack.part('event-store')?.status();
  if (stack.places.env['HOLDFAST_SERVICE'] !== undefined || (store !== undefined && store.pid === undefined)) return;
  const unknown = (error: unknown): string[] => [`losing one replica can stop a cluster's writes. The clusters cannot be listed: ${messageOf(error)}`];
  const reading = withStorage(stack.places, (storage) => risksIn(storage.store)).catch(unknown);
  const risks = await Promise.race([reading, delay(PATIENCE_MS, unknown('the event store does not answer.'), { ref: false })]);
  for (const risk of risks) context.say(`Warning: While Holdfast runs on no host, nothing fails over, and ${escapeLine(risk)}`);
};

const risksIn = async (store: EventStore): Promise<string[]> => {
  const risks: string[] = [];
  for (const stream of await store.listStreams(CLUSTER_STREAM_PREFIX)) {
    const cluster = (await store.readState(stream, CLUSTER_FOLD))?.state;
    if (cluster?.status !== 'running') continue;
    const needed = neededReplicas(cluster).map(({ name }) => name);
    if (needed.length > 0) risks.push(`losing the replica ${needed.join(' or ')} stops writes to ${cluster.name}.`);
  }
  return risks;
};
