import { setTimeout as delay } from 'node:timers/promises';
import { operationNamed } from '@holdfast/workflows/operations';
import type { Answer, Json } from '../support/api-client.js';
import type { TestStack } from '../support/test-stack.js';
import type { WorkerKills } from './kills/worker-kills.js';

export const NAME = 'shop';
export const PATIENCE_MS = 180_000;
/** An operation has hung when none of its steps has begun or ended for this long. The first use of a server's version installs it. */
const STEP_MS = 420_000;
/** The same for a step that keeps failing. */
const FAILING_MS = 120_000;
const POLL_MS = 400;

/** Whom a request is about. */
export interface Subject {
  readonly cluster?: string;
  readonly node?: string;
}

/**
 * A plan may promise to undo a step that is late. Half of a rehearsed file cannot be measured again.
 * A migration's handover that has ended the replication cannot prove again that all writes have arrived.
 */
const mayBeUndoneByKill = ({ kind, problem }: Json): boolean =>
  ['deadline-exceeded', 'rehearsal-interrupted'].includes(problem?.code) || (problem?.code === 'hand-over-failed' && String(kind).endsWith('-migration'));

export class OperationFailed extends Error {
  constructor(readonly operation: Json) {
    const { kind, state, failedStep, problem, stuck, steps } = operation;
    const open = steps.find(({ status }) => status === 'running');
    const step = String(failedStep ?? stuck?.step ?? open?.name);
    super(`${String(kind)} is ${String(state)} in ${step}: ${JSON.stringify(problem ?? stuck?.problem ?? open?.problem)}`);
  }
}

/** Uses the API as a person or a script does. */
export class Operator {
  constructor(
    private readonly stack: TestStack,
    private readonly kills: WorkerKills,
    private readonly tell: (line: string) => void,
  ) {}

  /** @param path below the cluster's */
  async send(method: string, path: string, body?: object, cluster = NAME): Promise<Json> {
    this.kills.startBackground();
    const ask = (): Promise<Answer> => this.stack.api.request(method, `/clusters/${cluster}${path}`, body);
    const deadline = performance.now() + PATIENCE_MS;
    let answer = await ask();
    // The background process, which answers for the nodes, may only just be starting.
    while (method === 'GET' && answer.status === 503 && answer.body.code === 'no-worker' && performance.now() < deadline) {
      answer = await delay(POLL_MS).then(ask);
    }
    if (answer.status >= 300) throw new Error(`${method} ${path} of ${cluster}: ${answer.status} ${JSON.stringify(answer.body)}`);
    return answer.body;
  }

  get(path = '', cluster = NAME): Promise<Json> {
    return this.send('GET', path, undefined, cluster);
  }

  /** Returns the operation once it has succeeded. */
  async run(kind: string, input: object = {}, subject: Subject = {}): Promise<Json> {
    const operation = await this.ended(await this.begin(kind, input, subject));
    if (operation.state === 'succeeded') return operation;
    if (mayBeUndoneByKill(operation) && this.kills.hasInterrupted(operation.id)) return this.run(kind, input, subject);
    throw new OperationFailed(operation);
  }

  /** Whether the worker was killed during the operation. */
  wasInterrupted(operationId: string): boolean {
    return this.kills.hasInterrupted(operationId);
  }

  /** Returns the operation's id. */
  async begin(kind: string, input: object = {}, subject: Subject = {}): Promise<string> {
    this.tell(`  ${kind} ${Object.values(subject).join(' ')}`);
    const { status, body } = await this.request(kind, input, subject);
    if (status !== 202) throw new Error(`${kind} was refused with ${body.code}: ${body.detail}`);
    return body.operation.id;
  }

  /** Confirms the request, and repeats it while an operation that Holdfast has started holds the lock, or a drill waits for a restarted watcher. */
  async request(kind: string, input: object, { cluster = NAME, node }: Subject): Promise<Answer> {
    const { route, confirm, confirmWith } = operationNamed(kind);
    const [method, path] = route.replace('/v1', '').replace('{cluster}', cluster).replace('{node}', String(node)).split(' ');
    const body = { ...input, ...(confirm && { confirm: confirmWith === undefined ? (node ?? cluster) : input[confirmWith] }) };
    for (const deadline = performance.now() + STEP_MS; ; await delay(POLL_MS)) {
      const answer = await this.stack.api.request(method, path, body);
      if (!['cluster-busy', 'cluster-not-healthy'].includes(answer.body.code) || performance.now() > deadline) return answer;
    }
  }

  /** Returns the operation once it has ended or is stuck. */
  async ended(operationId: string): Promise<Json> {
    let [progress, deadline] = ['', 0];
    for (; ; await delay(POLL_MS)) {
      const { status, body } = await this.stack.api.get(`/operations/${operationId}`);
      if (status !== 200) throw new Error(`${operationId} cannot be read: ${JSON.stringify(body)}`);
      // A step that cannot be undone goes on past its deadline, which the restart of a killed worker may have used up.
      const isLateByKill = body.stuck?.problem.code === 'deadline-exceeded' && this.kills.hasInterrupted(operationId);
      if (body.endedAt !== undefined || (body.state === 'stuck' && !isLateByKill)) return body;
      const isFailing = body.steps.some((step) => step.endedAt === undefined && step.problem !== undefined && step.problem.code !== 'worker-lost');
      const now = `${body.steps.filter((step) => step.endedAt !== undefined).length} ${isFailing}`;
      if (now !== progress) [progress, deadline] = [now, performance.now() + (isFailing ? FAILING_MS : STEP_MS)];
      if (performance.now() > deadline) throw new OperationFailed(body);
    }
  }
}
