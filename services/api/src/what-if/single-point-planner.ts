import { addedSinglePoints, type ClusterShape, type EventStore } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { OperationPlanner, PlannedOperation } from '../operations/accept-operation.js';
import { MachinePlaces } from './machine-places.js';

/** Returns a planner whose plans say when they add a single point of failure. That is a note, so it leaves a plan's hash as it is. */
export const withSinglePoints = (Planner: typeof OperationPlanner, store: Pick<EventStore, 'readStates'>): typeof OperationPlanner =>
  class extends Planner {
    override async plan(...order: Parameters<OperationPlanner['plan']>): Promise<PlannedOperation> {
      const planned = await super.plan(...order);
      const { plan, redesign } = planned;
      if (redesign === undefined) return planned;
      const places = await MachinePlaces.read(store, [redesign.before]);
      const zoneOf = (cluster: ClusterShape, id: string): string | undefined =>
        plan.hosts?.find(({ machineId }) => machineId === id)?.zone ?? places.zonesOf(cluster, id)[0];
      const added = addedSinglePoints(specOf(redesign.before.engine), redesign, zoneOf, new Date());
      return { ...planned, plan: { ...plan, notes: [...(plan.notes ?? []), ...added] } };
    }
  };
