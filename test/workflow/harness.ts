import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll } from '@jest/globals';
import { ownCallsOnly, type AllActivities } from '@holdfast/activities';
import type { ClusterEvent, OperationPlan, OperatorVerb } from '@holdfast/domain';
import { createDataConverter } from '@holdfast/infra/temporal';
import {
  ANSWER_UPDATE,
  operationStart,
  TASK_QUEUE,
  type OperationWorkflowInput,
  type OperatorAnswer,
  type ResumeOrder,
} from '@holdfast/workflows/contracts';
import { WorkflowFailedError, WorkflowUpdateFailedError, type WorkflowHandle } from '@temporalio/client';
import { ApplicationFailure, type DataConverter } from '@temporalio/common';
import type { TestWorkflowEnvironment } from '@temporalio/testing';
import { Worker, type WorkerOptions } from '@temporalio/worker';
import { pino } from 'pino';
import { runDirectly } from '../../services/worker/src/main/operations/direct-runs.js';
import { eventually } from '../support/api-client.js';
import { startTemporal } from '../support/temporal-server.js';
import { workflowBundle } from '../support/workflow-bundle.js';
import { fakeActivities } from './fakes/fake-activities.js';
import { FakeOperation, journalOf, VALID_SIGNATURE, type Behaviour, type Call, type Entry } from './fakes/fake-world.js';

/** An operation as a test asks for it: its input without the ids, and the cluster's history before it. */
export interface Request {
  readonly input: Omit<OperationWorkflowInput, 'operationId' | 'resume'>;
  readonly history: (operationId: string) => readonly ClusterEvent[];
}

export interface StartOptions {
  readonly behaviour?: Behaviour;
  readonly beforeWrite?: FakeOperation['beforeWrite'];
  readonly plan?: OperationPlan;
  readonly resume?: ResumeOrder;
  /** What an earlier run wrote. */
  readonly written?: readonly Entry[];
  readonly workflowType?: string;
}

const WAIT_MS = 90_000;

/** A started operation: its world, and what a person can do to it. */
export class Started {
  constructor(
    readonly world: FakeOperation,
    readonly handle: WorkflowHandle,
  ) {}

  /** Waits for the end. An operation that did not succeed is a failed workflow, whose failure has the type `operation-failed` and so on. */
  async result(): Promise<string> {
    try {
      await this.handle.result();
      return 'succeeded';
    } catch (error) {
      const type = error instanceof WorkflowFailedError && error.cause instanceof ApplicationFailure ? error.cause.type : undefined;
      if (type?.startsWith('operation-') !== true) throw error;
      return type.slice('operation-'.length);
    }
  }

  until = (what: string, holds: (world: FakeOperation) => boolean): Promise<true> => eventually(what, WAIT_MS, async () => holds(this.world) || undefined);

  stuck = (times = 1): Promise<true> => this.until('stuck', (world) => world.of('OperationStuck').length >= times);

  /** Sends an answer as the API would; throws what the workflow throws. */
  async answer(verb: OperatorVerb, step: string, changes: Partial<OperatorAnswer> & { signature?: string } = {}): Promise<void> {
    const { signature = VALID_SIGNATURE, ...rest } = changes;
    const answer: OperatorAnswer = {
      operationId: this.world.operationId,
      step,
      verb,
      actor: 'token:admin',
      expiresAt: new Date(Date.now() + 60_000).toISOString(),
      nonce: crypto.randomUUID(),
      ...rest,
    };
    await this.handle.executeUpdate(ANSWER_UPDATE, { args: [{ answer, signature }] });
  }

  /** Code of the refusal of an answer; undefined when it was taken. */
  async refusalOf(verb: OperatorVerb, step: string, changes: Partial<OperatorAnswer> & { signature?: string } = {}): Promise<string | undefined> {
    try {
      await this.answer(verb, step, changes);
      return undefined;
    } catch (error) {
      if (!(error instanceof WorkflowUpdateFailedError)) throw error;
      return (error.cause as { type?: string }).type;
    }
  }
}

/** A Temporal server and a worker with fake activities for all tests of a file. Payloads are signed; unencrypted, so that histories can be read. */
export class Harness {
  private env: TestWorkflowEnvironment | undefined;
  private readonly worlds = new Map<string, FakeOperation>();
  private readonly workers: { readonly worker: Worker; readonly running: Promise<void> }[] = [];
  private started = 0;
  private dataConverter: DataConverter = {};

  /**
   * @param edit changes the bundle, to shorten a time that no plan sets
   * @param settings the server's dynamic configuration, as `key=value`
   */
  constructor(entry?: string, edit = (code: string): string => code, settings: readonly string[] = []) {
    beforeAll(async () => {
      const keys = mkdtempSync(join(tmpdir(), 'holdfast-keys-'));
      this.dataConverter = createDataConverter(join(keys, 'codec.key'), false);
      rmSync(keys, { recursive: true });
      this.env = await startTemporal(this.dataConverter, settings);
      await this.startWorker(TASK_QUEUE, { workflowBundle: { code: edit(readFileSync(workflowBundle(entry), 'utf8')) } });
    }, 120_000);
    afterAll(async () => {
      for (const { worker } of this.workers) worker.shutdown();
      await Promise.all(this.workers.map(({ running }) => running));
      await this.env?.teardown();
    }, 120_000);
  }

  /** Works on the queue's activities until the tests of the file are over. */
  async startWorker(taskQueue: string, more: Pick<WorkerOptions, 'workflowBundle'> = {}): Promise<void> {
    if (this.env === undefined) throw new Error('There is no Temporal server yet.');
    const worker = await Worker.create({
      connection: this.env.nativeConnection,
      identity: 'tests',
      taskQueue,
      ...more,
      dataConverter: this.dataConverter,
      interceptors: { activity: [ownCallsOnly] },
      activities: fakeActivities((operationId) => this.world(operationId)),
      // Cancellation travels with heartbeats.
      maxHeartbeatThrottleInterval: '100ms',
    });
    this.workers.push({ worker, running: worker.run() });
  }

  get client(): TestWorkflowEnvironment['client'] {
    if (this.env === undefined) throw new Error('There is no Temporal server yet.');
    return this.env.client;
  }

  world(operationId: string): FakeOperation {
    const world = this.worlds.get(operationId);
    if (world === undefined) throw new Error(`There is no operation ${operationId}.`);
    return world;
  }

  async start(request: Request, options: StartOptions = {}): Promise<Started> {
    this.started += 1;
    const operationId = `${request.input.kind}-${this.started}`;
    const world = new FakeOperation(operationId, request.history(operationId));
    world.seed(options.written ?? []);
    if (options.behaviour !== undefined) world.behaviour = options.behaviour;
    if (options.beforeWrite !== undefined) world.beforeWrite = options.beforeWrite;
    this.worlds.set(operationId, world);
    const input: OperationWorkflowInput = {
      ...request.input,
      operationId,
      plan: options.plan ?? request.input.plan,
      ...(options.resume === undefined ? {} : { resume: options.resume }),
    };
    const handle = await this.client.workflow.start(options.workflowType ?? request.input.kind, {
      workflowId: operationId,
      taskQueue: TASK_QUEUE,
      args: operationStart(input).args,
      workflowTaskTimeout: '10s',
    });
    return new Started(world, handle);
  }

  async run(request: Request, options: StartOptions = {}): Promise<FakeOperation> {
    const started = await this.start(request, options);
    await started.result();
    return started.world;
  }
}

/** Waits for the nth call of a step, which its behaviour holds up. */
export const reached = (started: Started, step: string, nth: number): Promise<true> =>
  started.until(`call ${nth} of ${step}`, (world) => world.calls.some((call) => call.step === step && call.nth === nth));

const logger = pino({ level: 'silent' });

/** Runs the operation as a watcher does, after what an earlier run wrote. */
export const runWithoutTemporal = async (request: Request, written: readonly Entry[], behaviour: (call: Call, world: FakeOperation) => ReturnType<Behaviour>, signal: AbortSignal = new AbortController().signal): Promise<FakeOperation> => {
  const operationId = 'direct';
  const world = new FakeOperation(operationId, request.history(operationId));
  world.seed(written);
  world.behaviour = (call) => behaviour(call, world);
  const activities = fakeActivities(() => world) as unknown as AllActivities;
  await runDirectly({ ...request.input, operationId }, { activities, logger, signal, acceptedAt: new Date().toISOString(), readJournal: async () => journalOf(world.log) });
  return world;
};
