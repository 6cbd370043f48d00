import type { AllActivities } from '@holdfast/activities';
import { foldCluster, type ClusterEvent, type ExistingCluster } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { givenUp, operationNamed, reportedFailure } from '@holdfast/workflows/operations';
import { ApplicationFailure } from '@temporalio/common';
import { reserved } from '../../../domain/src/cluster/cluster.test-support.js';
import type { StepTools } from '../../../workflows/src/lib/operation.js';
import { givenOf, readRunbook, type ListedStep } from '../../../workflows/src/lib/plan-operation.js';
import { FIRST, type Scene } from './activities.harness.js';

export type Call = (activities: AllActivities, context: StepContext, id: (ordinal: number) => string) => Promise<unknown>;

export const deploying = async (scene: Scene): Promise<void> => {
  await scene.requested();
  await scene.write([1, 2, 3].map(reserved));
};
export const serving = (scene: Scene): Promise<void> => scene.serving();
export const syncServing = (scene: Scene): Promise<void> => scene.serving('sync');
/** The server of node 1 is down. */
export const primaryLost = async (scene: Scene): Promise<void> => {
  await scene.serving();
  scene.world.server(FIRST.name).state = 'stopped';
};
/** Data was moved aside on node 2. */
export const withKeptData = async (scene: Scene): Promise<void> => {
  await scene.serving();
  const kept = { path: '/data/kept/1', contents: 'data', keptUntil: '2027-01-08T00:00:00.000Z' } as const;
  await scene.write([{ type: 'NodeRejoined', data: { clusterId: scene.clusterId, nodeId: scene.id(2), upstreamId: scene.id(1), way: 'clone', kept } }]);
};
/** The machine of node 3 does not answer, and not everybody may connect. */
export const oneAway = async (scene: Scene): Promise<void> => {
  await scene.serving();
  await scene.write([{ type: 'AllowlistChanged', data: { clusterId: scene.clusterId, allowlist: ['203.0.113.0/24'] } }]);
  scene.world.machines.delete(scene.id(3));
};
/** Node 1 is stopped for a switchover to node 2. */
export const fenced = async (scene: Scene): Promise<void> => {
  await scene.serving();
  await scene.run((activities, context, id) => activities.fencePrimary(context, id(1)), 'fence-primary');
};
export const promoted = async (scene: Scene): Promise<void> => {
  await fenced(scene);
  await scene.run(async (activities, context, id) => {
    await activities.promote(context, id(2));
    await activities.recordFacts(context, [{ type: 'NodePromoted', data: { clusterId: context.clusterId, nodeId: id(2), demotedId: id(1) } }]);
  }, 'promote');
};
export const provisioned = async (scene: Scene): Promise<void> => {
  await deploying(scene);
  for (const ordinal of [1, 2, 3]) await scene.run((activities, context, id) => activities.provisionNode(context, id(ordinal)), 'provision-machines');
  await scene.run((activities, context) => activities.provisionEndpoint(context), 'provision-machines');
};
export const installed = async (scene: Scene): Promise<void> => {
  await provisioned(scene);
  for (const ordinal of [1, 2, 3]) await scene.run((activities, context, id) => activities.installEngine(context, id(ordinal)), 'install-engine');
};

/** An end of the operation. */
export const end = (context: StepContext) => ({ clusterId: context.clusterId, operationId: context.operationId, kind: 'promote-node' as const, durationMs: 5 });

export const clusterOf = async (scene: Scene): Promise<ExistingCluster> => foldCluster((await scene.facts()) as unknown as ClusterEvent[]) as ExistingCluster;

/** What steps act with, without Temporal in between. */
const toolsFor = (scene: Scene, step: string): StepTools => {
  const activities = new Proxy({}, { get: (_, name: string) => (...args: unknown[]) => scene.run((all, context) => (all as unknown as Record<string, (...args: unknown[]) => Promise<unknown>>)[name]?.(context, ...args) ?? Promise.reject(new Error(name)), step) });
  const record: StepTools['record'] = (...facts) => scene.run((all, context) => all.recordFacts(context, facts.map(({ type, ...data }) => ({ type, data: { clusterId: scene.clusterId, ...data } }) as unknown as ClusterEvent)), step);
  const each: StepTools['each'] = (items, work) => Promise.all(items.map(work));
  return { ...Object.fromEntries(['machines', 'engine', 'endpoint', 'group', 'shards'].map((name) => [name, activities])), record, each, patched: () => true } as unknown as StepTools;
};

const isPrimaryLost = (error: unknown): boolean => error instanceof ApplicationFailure && error.type === 'primary-lost';

/** Does the steps as the workflow does, each once; throws where it would wait for a person. */
export const run = async (scene: Scene, kind: string, input: object, before: (step: ListedStep) => Promise<void> = async () => undefined): Promise<'succeeded' | 'undone' | 'failed'> => {
  const results = new Map<string, unknown>();
  const operation = operationNamed(kind);
  const cluster = await clusterOf(scene);
  const { steps } = readRunbook(operation, givenOf(operation, { ...cluster, ...(cluster.allowlist && { restricted: true }) }, input), results);
  const begun: ListedStep[] = [];
  for (const step of steps) {
    const { name, afterPointOfNoReturn } = step.planned;
    if (reportedFailure(results) !== undefined) break;
    await before(step);
    begun.unshift(step);
    try {
      results.set(name, await step.do(toolsFor(scene, name)));
    } catch (error) {
      if (step.givesUp !== undefined && error instanceof ApplicationFailure && error.nonRetryable === true) {
        results.set(name, givenUp({ code: String(error.type), message: error.message }, step.givesUp));
        continue;
      }
      if (afterPointOfNoReturn && !(step.skippable && isPrimaryLost(error))) throw error;
      if (afterPointOfNoReturn) continue;
      for (const { planned, undo } of begun) {
        await undo?.do(toolsFor(scene, planned.name)).catch((problem: unknown) => {
          if (!isPrimaryLost(problem)) throw problem;
        });
      }
      return 'undone';
    }
  }
  return reportedFailure(results) === undefined ? 'succeeded' : 'failed';
};
