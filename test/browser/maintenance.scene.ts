// In place of a worker: the results of an upgrade and of a rehearsal.
import { rehearsalReference, type ClusterEvent, type RehearsalFindings } from '@holdfast/domain';
import { givenOf, operationNamed, readRunbook } from '@holdfast/workflows/operations';
import type { ApiHarness, Reply } from '../contracts/api/api.harness.js';
import type { AccountScene } from '../contracts/machines/cloud-accounts.scene.js';

/** The data of the last operation's OperationAccepted. */
export const lastAccepted = async (api: ApiHarness): Promise<Reply['body']> => (await api.store.readOperationBounds(api.started.at(-1)!.operationId))[0]!.data;

/** Ends the last operation, which is a live upgrade or its roll-back. */
export const recordSwitch = async (api: ApiHarness, version: string): Promise<void> => {
  const { kind, cluster, input, clusterId } = await lastAccepted(api);
  const { makes = [] } = readRunbook(operationNamed(kind), givenOf(operationNamed(kind), cluster, input)).summary;
  const copy = [
    { type: 'UpgradeStarted', id: 'one', from: cluster.version, to: version },
    ...makes.flatMap(({ id: nodeId, name, ordinal, role, plan }) => [
      { type: 'NodeReserved', nodeId, name, ordinal, role, plan, version, aside: true },
      { type: role === 'primary' ? 'PrimaryStarted' : 'ReplicaJoined', nodeId, upstreamId: makes[0]?.id, aside: true },
    ]),
    { type: 'UpgradeCopied', tables: 1, rows: 1 },
  ];
  const facts = [
    ...(makes.length > 0 ? copy : []),
    { type: 'NodesSwapped', era: makes.length > 0 ? 1 : 2, replacedIds: cluster.nodes.map(({ id }: { id: string }) => id) },
    { type: 'UpgradeSwitched', version, hasWayBack: true },
  ];
  await api.facts.succeeded(clusterId, ...facts.map(({ type, ...data }) => ({ type, data: { clusterId, ...data } }) as ClusterEvent));
};

/** Ends the last operation, which is a rehearsal, with one statement of each verdict but `unknown`. */
export const recordRehearsal = async ({ api, secrets }: AccountScene): Promise<void> => {
  const { operationId, clusterId, input } = await lastAccepted(api);
  const common = { database: 'app', calls: 12, totalMs: 3400 };
  const statements: RehearsalFindings['statements'] = [
    { ...common, verdict: 'same', text: 'select * from items' },
    { ...common, verdict: 'changed', text: 'select * from orders where id = $1', before: ['Index Scan on orders'], after: ['Seq Scan on orders'] },
    { ...common, verdict: 'invalid', text: 'select checkpoints_timed from pg_stat_bgwriter', error: 'column "checkpoints_timed" does not exist' },
  ];
  await secrets.put(rehearsalReference(input.source.clusterId), JSON.stringify({ operationId, statements }));
  await api.facts.journal(
    operationId,
    { type: 'StepStarted', data: { operationId, clusterId, step: 'copy', attempt: 1 } },
    { type: 'StepCompleted', data: { operationId, clusterId, step: 'copy', durationMs: 42_000 } },
  );
  await api.facts.succeeded(clusterId, { type: 'ClusterDiscarded', data: { clusterId } });
};
