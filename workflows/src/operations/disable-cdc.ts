import { loginOf, servingPrimaryOf, topologyOf, type ClusterShape, type Refusal } from '@holdfast/domain';
import { operation, type ForwardStep, type RunbookGiven } from '../lib/operation.js';
import { conflict } from '../lib/plan-operation.js';

export const unlessCapturing = (cluster: ClusterShape): Refusal | undefined =>
  cluster.changeCapture !== undefined && topologyOf(cluster).hasOnePrimary
    ? undefined
    : conflict('cdc-off', `Change data capture of ${cluster.name} is off. To turn it on, run ./holdfast clusters cdc enable ${cluster.name}.`);

/**
 * Lists a removal and the step that records it. The removal cannot be cancelled, since the facts would keep what is gone. It makes way for a
 * failover all the same: the operation then fails, and can be repeated.
 */
export const removeAndPublish = (forwardStep: RunbookGiven['forwardStep'], name: string, removal: ForwardStep<void>, publish: ForwardStep<void>): void => {
  const removed = forwardStep<{ isRemoved: true } | undefined>(name, {
    ...removal,
    do: (tools) => removal.do(tools).then(() => ({ isRemoved: true })),
    skippable: 'by-watcher',
    givesUp: 'operation',
  });
  const failsWith = { code: 'removal-unconfirmed', message: `The step ${name} did not finish, so nothing was recorded. Run the operation again.` };
  forwardStep('publish', { ...publish, do: async (tools) => (removed.result === undefined ? { failsWith } : publish.do(tools)) });
};

/** The fact comes last, so that a run that fails leaves capture recorded as on, and can be repeated. */
export const disableCdc = operation({
  name: 'disable-cdc',
  summary: 'Turns off change data capture: removes its login, its publications and all consumers’ slots.',
  route: 'POST /v1/clusters/{cluster}/cdc/disable',
  permission: 'cdc.disable',
  command: 'clusters cdc disable <cluster>',
  examples: ['shop', 'shop --confirm shop --wait'],
  confirm: true,
  input: {},
  refuse: ({ cluster }) => unlessCapturing(cluster),
  runbook: ({ cluster, forwardStep }) => {
    const { user, reference, former } = loginOf(cluster, 'cdc');
    const removal: ForwardStep<void> = {
      title: `Remove the login ${user}, end its sessions, and drop any CDC publications and slots.`,
      nodes: cluster.nodes,
      deadline: '2m',
      do: ({ engine }) => engine.disableCapture(),
    };
    removeAndPublish(forwardStep, 'disable-capture', removal, {
      title: 'Record that change data capture is off, and destroy its password.',
      deadline: '1m',
      do: async ({ engine, record }) => {
        await record({ type: 'ChangeCaptureDisabled' });
        await engine.destroyPasswords(former === undefined ? [reference] : [reference, former.reference]);
      },
    });
    return {
      nodesTouched: [servingPrimaryOf(cluster)],
      dataAtRisk: 'Changes that consumers have not read yet. The data in the cluster stays.',
      warnings: ['Capture tools are disconnected and refused.'],
      undo: 'Enable change data capture. The login gets a new password, and consumers may need a new snapshot.',
    };
  },
});
