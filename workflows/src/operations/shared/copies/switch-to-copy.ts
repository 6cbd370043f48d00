// Moves the writes to a copy that follows the writer: in a migration, a live upgrade, and their roll-backs.
// The writer is fenced before the facts name the copy, and only the side that the facts name is ever opened. So there are never two writers,
// whichever step is repeated or undone. How a side is fenced is up to the caller: a migration's source is foreign and not trusted.
import { allTold, type Told } from '@holdfast/domain';
import type { ClusterFact, ForwardStep, Step, StepResult, StepTools, StepUndo } from '../../../lib/operation.js';

/** Like `RunbookGiven`, for steps that another runbook lists too, and must therefore know by name. */
export interface NamedSteps<Name extends string> {
  readonly step: <R>(name: Name, step: Step<R>) => StepResult<R>;
  readonly forwardStep: <R>(name: Name, step: ForwardStep<R>) => StepResult<R>;
}

export type Undoable<R = unknown> = ForwardStep<R> & { readonly undo: StepUndo };

export interface Opening extends Omit<ForwardStep<Told>, 'do'> {
  /** They name the new writer. None if they were recorded before. */
  readonly facts: (tools: StepTools) => readonly ClusterFact[];
  readonly open: (tools: StepTools) => Promise<Told>;
  /** Absent if `open` routes the clients, or there are none. */
  readonly route?: ((tools: StepTools) => Promise<Told>) | undefined;
}

export interface Switch<R> {
  /** Keeps new clients waiting at the endpoint. */
  readonly hold: Undoable;
  /** Fences the writer, waits until the copy has its last write, and reverses or ends the replication. */
  readonly handOver: Undoable<R>;
  readonly opening: (handedOver: StepResult<R>) => Opening;
}

export type SwitchStep = 'hold-writes' | 'hand-over' | 'switch';

/** Clients wait, so no round trip to Temporal lies between these steps. */
export const WHILE_CLIENTS_WAIT = { writes: 'paused', isChained: true } as const;

export const switchToCopy = <R>(given: NamedSteps<SwitchStep>, { hold, handOver, opening }: Switch<R>): void => {
  given.step('hold-writes', { ...hold, ...WHILE_CLIENTS_WAIT });
  openCopy(given, opening(given.step('hand-over', { ...handOver, ...WHILE_CLIENTS_WAIT })));
};

/** The point of no return. Any worker can record the facts, so they are there before the step can be skipped because the machines' computer is away. */
export const openCopy = ({ forwardStep }: NamedSteps<'switch'>, { facts, open, route, ...listed }: Opening): void => {
  forwardStep('switch', {
    ...listed,
    ...WHILE_CLIENTS_WAIT,
    do: async (tools) => {
      const naming = facts(tools);
      if (naming.length > 0) await tools.record(...naming);
      const opened = await open(tools);
      return route === undefined ? opened : allTold(opened, await route(tools));
    },
  });
};
