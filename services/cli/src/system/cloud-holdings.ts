import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { CLUSTER_FOLD, clusterStream, messageOf } from '@holdfast/domain';
import { readConfiguration } from '@holdfast/infra/configuration';
import type { CliContext } from '../context.js';
import { CliFailure, EXIT } from '../problem.js';
import type { Stack } from '../stack/stack.js';

const clustersOnClouds = async ({ places: { env, repository } }: Stack): Promise<string[]> => {
  const [{ openStorage }, { HoldingsLedger }] = await Promise.all([import('@holdfast/infra/storage'), import('@holdfast/infra/providers/cloud')]);
  const storage = openStorage(readConfiguration(env, repository), { maxConnections: 1 });
  try {
    const names: string[] = [];
    for (const [id, { places }] of await new HoldingsLedger(storage.store).readAll()) {
      const cluster = (await storage.store.readState(clusterStream(id), CLUSTER_FOLD))?.state;
      if (places[0] !== undefined) names.push(`${cluster === undefined || cluster.status === 'absent' ? id : cluster.name} (${places[0].provider})`);
    }
    return names;
  } finally {
    await storage.close();
  }
};

/** Without the events and keys, nothing could find a cloud's machines again. A store that is too broken to tell does not prevent a reset. */
export const refuseWhileBilled = async (context: CliContext, stack: Stack): Promise<void> => {
  const store = stack.part('event-store');
  if (store !== undefined && !existsSync(join(stack.places.home, 'event-store'))) return;
  let names: string[] = [];
  let wasStarted = false;
  try {
    wasStarted = (await store?.start()) === 'started';
    names = await clustersOnClouds(stack);
  } catch (error) {
    context.say(`The event store cannot be read (${messageOf(error)}). If you used a cloud, delete what has the label holdfast-installation there.`);
  } finally {
    if (wasStarted) await store?.stop();
  }
  if (names.length === 0) return;
  throw new CliFailure(
    EXIT.refused,
    {
      title: 'The command is refused',
      code: 'clusters-on-clouds',
      detail: `Nothing was removed: these clusters would go on being billed: ${names.join(', ')}.`,
    },
    'Delete each with ./holdfast clusters delete NAME. To delete them at the cloud yourself, add --leave-clouds.',
  );
};
