import { servingPrimaryOf } from '@holdfast/domain';
import { operation, type ForwardStep } from '../../lib/operation.js';
import { ONLY_READS } from '../shared/common-steps.js';
import { removeAndPublish, unlessCapturing } from './disable-cdc.js';

/** The slot need not be one that Holdfast has created, so only the server can tell whether it exists. */
export const dropCdcSlot = operation({
  name: 'drop-cdc-slot',
  summary: 'Drops the replication slot of an abandoned consumer, so that the server can free the log retained for it.',
  route: 'POST /v1/clusters/{cluster}/cdc/drop-slot',
  permission: 'cdc.drop-slot',
  command: 'clusters cdc drop-slot <cluster>',
  examples: ['shop --slot debezium', 'shop --slot debezium --force --confirm shop --wait'],
  confirm: true,
  input: {
    slot: { type: 'text', required: true, description: 'The name of the slot, as `clusters cdc show` lists it.', example: 'debezium' },
    force: { type: 'flag', description: 'Drop the slot even if a consumer is connected. The consumer is disconnected.' },
  },
  refuse: ({ cluster }) => unlessCapturing(cluster),
  runbook: (given) => {
    const {
      cluster,
      input: { slot, force = false },
      step,
    } = given;
    const primary = servingPrimaryOf(cluster);
    step('preflight', {
      title: `Check that the slot ${slot} exists${force ? '' : ' and has no consumer'}.`,
      nodes: [primary],
      deadline: '1m',
      do: ({ engine }) => engine.preflightSlotDrop(slot, force),
      noUndo: ONLY_READS,
    });
    const removal: ForwardStep<void> = {
      title: `Drop the slot ${slot}.`,
      nodes: [primary],
      deadline: '2m',
      do: ({ engine }) => engine.dropCaptureSlot(slot),
    };
    removeAndPublish(
      given,
      { name: 'drop-slot', slots: [slot], ...removal },
      {
        title: 'Record that the slot is dropped.',
        deadline: '1m',
        do: ({ record }) => record({ type: 'CaptureSlotDropped', slot }),
      },
    );
    return {
      nodesTouched: [primary],
      whenLate: 'undo',
      dataAtRisk: `Changes that the consumer of ${slot} has not read yet. The data in the cluster stays.`,
      undo: 'It cannot be undone: the consumer needs a new slot and a new snapshot.',
    };
  },
});
