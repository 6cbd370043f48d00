// `backups configure --wait`. The request starts no backup itself: a worker does, when it sees that the new repository has none.
import { setTimeout as delay } from 'node:timers/promises';
import type { components } from '@holdfast/client';
import type { HoldfastApi } from '../client/holdfast-api.js';
import { exitCodeOf, stepTeller, watchOperation } from '../client/operation-command.js';
import type { CliContext } from '../context.js';
import { CliFailure, EXIT } from '../problem.js';

type Backups = components['schemas']['Backups'];

const POLL_MS = 1_000;
const START_MS = 120_000;

const currentOf = (view: Backups, kind: string) => view.repositories.find((each) => each.kind === kind && !each.isRetired);

/** Returns the view once the repository has a backup, or at once if none is due. Throws CliFailure if the backup fails or does not start. */
export const awaitFirstBackup = async (context: CliContext, api: HoldfastApi, kind: string, before: Backups, after: Backups): Promise<Backups> => {
  const [cluster, repository] = [after.cluster.id, currentOf(after, kind)];
  const known = new Set(before.items.filter((backup) => backup.repository === kind).map(({ id }) => id));
  const isKept = known.size > 0 && before.repositories.some(({ url }) => url === repository?.url);
  if (repository?.schedule === undefined || after.keptUntil !== undefined || isKept) return after;
  context.say('Waiting for the first backup …');
  for (let view = after, deadline = performance.now() + START_MS; ;) {
    if (view.items.some((backup) => backup.repository === kind && !known.has(backup.id))) return view;
    if (view.operationId !== undefined) {
      const operation = await watchOperation(context, api, view.operationId, stepTeller(context));
      const detail = `The repository is configured, but ${operation.kind} is ${operation.state}.`;
      const problem = { title: 'No first backup', code: 'no-first-backup', detail, operationId: operation.id };
      if (exitCodeOf(operation) !== EXIT.ok) throw new CliFailure(exitCodeOf(operation), problem, `See: ./holdfast operations show ${operation.id}`);
      deadline = performance.now() + START_MS;
    } else if (performance.now() > deadline) {
      const detail = `The repository is configured, but no backup has started within ${START_MS / 1000} s.`;
      throw new CliFailure(EXIT.failed, { title: 'No first backup', code: 'wait-timeout', detail }, `See: ./holdfast backups show ${after.cluster.name}`);
    }
    await delay(POLL_MS);
    view = await api.GET('/v1/clusters/{cluster}/backups', { params: { path: { cluster } } });
  }
};
