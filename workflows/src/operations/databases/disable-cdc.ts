import { loginOf, servingPrimaryOf, topologyOf, type ClusterShape, type Refusal } from '@holdfast/domain';
import { operation, type ForwardStep, type RunbookGiven, type StepResult, type StepTools } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';

export const unlessCapturing = (cluster: ClusterShape): Refusal | undefined =>
  cluster.changeCapture !== undefined && topologyOf(cluster).hasOnePrimary
    ? undefined
    : conflict('cdc-off', `Change data capture of ${cluster.name} is off. To turn it on, run ./holdfast clusters cdc enable ${cluster.name}.`);

type Removal = ForwardStep<void> & { readonly name: string; readonly slots: readonly string[] };

/** Lists a removal and the step that records it. Nothing can be brought back, so the undo records what is gone. */
export const removeAndPublish = ({ plan, step, forwardStep }: RunbookGiven, { name, slots, ...removal }: Removal, publish: ForwardStep<void>): void => {
  const recordRemoved = async (tools: StepTools): Promise<unknown> => {
    if (!removed.hasEnded) return tools.engine.recordDroppedSlots(slots);
    await publish.do(tools);
    return { notice: `The step ${name} had already finished, so the removal stands and is recorded.` };
  };
  const undo = { title: 'Record what is already gone. It cannot be restored.', do: recordRemoved, skippable: true } as const;
  // Earlier releases planned no undo, and their histories have none.
  const planned = plan?.steps.find((each) => each.name === name)?.undo;
  const removed: StepResult<void> = step(name, planned !== undefined && 'none' in planned ? { ...removal, noUndo: planned.none } : { ...removal, undo });
  forwardStep('publish', publish);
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
  changes: ({ cluster }) => [{ name: 'change data capture', from: cluster.changeCapture ? 'on' : 'off', to: 'off' }],
  runbook: (given) => {
    const { cluster } = given;
    const { user, reference, former } = loginOf(cluster, 'cdc');
    const removal: ForwardStep<void> = {
      title: `Remove the login ${user}, end its sessions, and drop any CDC publications and slots.`,
      nodes: cluster.nodes,
      deadline: '2m',
      do: ({ engine }) => engine.disableCapture(),
    };
    const slots = (cluster.changeCapture?.slots ?? []).map(({ name }) => name);
    removeAndPublish(
      given,
      { name: 'disable-capture', slots, ...removal },
      {
        title: 'Record that change data capture is off, and destroy its password.',
        deadline: '1m',
        do: async ({ engine, record }) => {
          await record({ type: 'ChangeCaptureDisabled' });
          await engine.destroyPasswords(former === undefined ? [reference] : [reference, former.reference]);
        },
      },
    );
    return {
      nodesTouched: [servingPrimaryOf(cluster)],
      whenLate: 'undo',
      dataAtRisk: 'Changes that consumers have not read yet. The data in the cluster stays.',
      warnings: [{ danger: 'Capture tools are disconnected and refused.' }],
      undo: 'Enable change data capture. The login gets a new password, and consumers may need a new snapshot.',
    };
  },
});
