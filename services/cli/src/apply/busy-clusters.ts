// What a run does about an operation that it did not start. One may be the last of an interrupted run, whose cluster already compares as unchanged.
import type { HoldfastApi, OperationView } from '../client/holdfast-api.js';
import { CliFailure, EXIT } from '../problem.js';
import type { WantedCluster } from './cluster-files.js';
import { compare, type Compared, type Consent } from './compare.js';
import { failureOf, REPEAT, type Waiting } from './waiting.js';

export interface Watching {
  readonly api: HoldfastApi;
  readonly waiting: Waiting;
  readonly allow: readonly Consent[];
}

/** Besides one for each change, which another run of the file may be making. */
const WAITS_MAX = 5;

/** Turns `busyWith` into a note if the cluster is unchanged, and the file cannot have caused the operation. */
export const withoutUnrelated = async (api: HoldfastApi, compared: Compared): Promise<Compared> => {
  const { busyWith, ...comparison } = compared.comparison;
  if (busyWith === undefined || comparison.result !== 'unchanged') return compared;
  const operation = await readOperation(api, busyWith);
  if (await mayComeFrom(compared.wanted, operation)) return compared;
  const note = `The operation ${busyWith} (${operation.kind}) is ${operation.state}. It does not come from the file, so it is not waited for.`;
  return { ...compared, comparison: { ...comparison, notes: [...comparison.notes, note] } };
};

/**
 * Waits and compares again until the cluster is not busy. Throws CliFailure if an operation is stuck, or one of the caller's earlier runs fails.
 * @param vet sees each operation before the wait, and may throw
 */
export const whenIdle = async ({ api, allow, waiting }: Watching, first: Compared, vet?: (operation: OperationView) => Promise<void>): Promise<Compared> => {
  const { wanted } = first;
  let compared = first;
  for (let waits = 0, changesMax = 0; compared.comparison.busyWith !== undefined; waits += 1) {
    const { name, busyWith, changes } = compared.comparison;
    changesMax = Math.max(changesMax, changes.length);
    if (waits >= WAITS_MAX + changesMax) {
      const detail = `The cluster ${name} is still busy after ${waits} other operations.`;
      throw new CliFailure(EXIT.refused, { title: 'The cluster is busy', code: 'cluster-busy', detail, operationId: busyWith }, REPEAT);
    }
    await vet?.(await readOperation(api, busyWith));
    const operation = await waiting.forOther(name, busyWith);
    const failure = failureOf(operation);
    if (failure !== undefined && (operation.state === 'stuck' || (await isOfEarlierRun(api, wanted, operation)))) throw failure;
    compared = await withoutUnrelated(api, (await compare(api, [wanted], allow))[0] as Compared);
  }
  return compared;
};

/** Reports whether an operation keeps a cluster as it was configured. `If-Match` ignores the same ones. */
export const isRoutine = async ({ kind }: OperationView): Promise<boolean> => {
  const { ROUTINE_OPERATIONS } = await import('@holdfast/workflows/operations');
  return ROUTINE_OPERATIONS.has(kind);
};

const readOperation = (api: HoldfastApi, operation: string): Promise<OperationView> =>
  api.GET('/v1/operations/{operation}', { params: { path: { operation } } });

const isOfEarlierRun = async (api: HoldfastApi, wanted: WantedCluster, operation: OperationView): Promise<boolean> =>
  (await mayComeFrom(wanted, operation)) && operation.actor === (await api.GET('/v1/session')).actor;

/** The fields of a document that can start an operation, by its route below the cluster. */
const CAUSES: Readonly<Record<string, readonly string[]>> = {
  'POST /v1/clusters': ['name'],
  'POST standbys': ['standbyOf'],
  'POST standby/replay': ['delay'],
  'PUT allowlist': ['allowlist'],
  'POST nodes': ['nodes', 'shards', 'replicasPerShard'],
  'DELETE nodes/{node}': ['nodes', 'shards', 'replicasPerShard'],
  'POST nodes/{node}/priority': ['priorities'],
  'POST resize': ['plan', 'size', 'disk'],
  'POST extensions': ['extensions'],
  'POST configure': ['parameters'],
  'POST replication': ['replication'],
  'POST enable-pool': ['pool'],
  'POST disable-pool': ['pool'],
  'POST enable-acme': ['acme'],
  'POST disable-acme': ['acme'],
  'POST cdc/enable': ['cdc'],
  'POST cdc/disable': ['cdc'],
  'POST users': ['users'],
  'POST users/drop': ['users'],
  'POST databases': ['databases'],
  'POST databases/drop': ['databases'],
  'POST upgrade': ['version'],
};

/** Reports whether a field of the document can start such an operation, and Holdfast did not start it by itself. */
const mayComeFrom = async ({ document }: WantedCluster, { kind, actor }: OperationView): Promise<boolean> => {
  if (actor.startsWith('system:')) return false;
  // Loaded late: most runs find no cluster busy.
  const { OPERATIONS } = await import('@holdfast/workflows/operations');
  const route = OPERATIONS.find(({ name }) => name === kind)?.route ?? '';
  return (CAUSES[route.replace('/v1/clusters/{cluster}/', '')] ?? []).some((field) => field in (document as object));
};
