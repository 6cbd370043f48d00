import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connectTemporal } from '@holdfast/infra/temporal';
import { workflowIdOf } from '@holdfast/workflows/contracts';
import type { TestStack } from '../../support/test-stack.js';
import { expireActivities } from './expire-activities.js';
import { bundleWorker } from './worker-bundle.js';

interface Call {
  readonly operationId: string;
  readonly step: string;
  readonly call: string;
}

/**
 * Kills the worker once in each distinct step, whoever has started the operation.
 * Two steps are the same if their names differ only in numbers and they begin with the same activity.
 */
export class WorkerKills {
  /** The operation in which each distinct step was interrupted. */
  readonly killed = new Map<string, string>();
  private readonly begun = new Set<string>();
  private readonly folder = mkdtempSync(join(tmpdir(), 'kills-'));
  private readonly server = createServer({ allowHalfOpen: true }, (socket) => this.receive(socket));
  private readonly failures: unknown[] = [];
  private bundling: Promise<void> | undefined;
  private victim: TestStack | undefined;
  private restart: Promise<unknown> = Promise.resolve();

  constructor(private readonly tell: (line: string) => void) {}

  async listen(): Promise<void> {
    await once(this.server.listen(join(this.folder, 'socket')), 'listening');
  }

  close(): void {
    this.server.close();
    rmSync(this.folder, { recursive: true });
  }

  async during(stack: TestStack, work: () => Promise<void>): Promise<void> {
    await this.attachTo(stack);
    this.begun.clear();
    this.victim = stack;
    try {
      await work();
    } finally {
      this.victim = undefined;
      await this.restart;
    }
    if (this.failures.length > 0) throw new Error(`The worker could not be restarted: ${this.failures.splice(0).join('; ')}`);
    if (this.begun.size === 0) throw new Error('The worker reported no activity, so it could not be killed. See report-activities.mjs.');
  }

  /** A restarted worker delays its background process until this call. */
  startBackground(): void {
    writeFileSync(join(this.folder, 'background-needed'), '');
  }

  hasInterrupted(operationId: string): boolean {
    return [...this.killed.values()].includes(operationId);
  }

  /** Restarts the worker so that it reports its activities. An installation drops the NODE_OPTIONS that it is started with. */
  private async attachTo(stack: TestStack): Promise<void> {
    if (stack.env['HOLDFAST_TEST_KILL_FOLDER'] !== undefined) return;
    await (this.bundling ??= bundleWorker(this.folder));
    Object.assign(stack.env, {
      HOLDFAST_TEST_KILL_FOLDER: this.folder,
      NODE_OPTIONS: `--import=${new URL('load-bundle.mjs', import.meta.url).href}`,
      NODE_COMPILE_CACHE: join(this.folder, 'compile-cache'),
    });
    await stack.stopPart('worker');
    await stack.startPart('worker');
  }

  private receive(socket: Socket): void {
    let text = '';
    // A killed worker resets its connections, or leaves them empty.
    socket.on('error', () => socket.destroy());
    socket.on('data', (piece) => (text += String(piece)));
    socket.on('end', () => {
      const done = text === '' ? Promise.resolve() : this.killIfNew(JSON.parse(text) as Call);
      void done.then(() => socket.end());
    });
  }

  private async killIfNew({ operationId, step, call }: Call): Promise<void> {
    const stack = this.victim;
    if (stack === undefined || this.begun.has(`${operationId}/${step}`)) return;
    this.begun.add(`${operationId}/${step}`);
    const distinct = `${step.replaceAll(/\d+/g, 'N')} (${call})`;
    if (this.killed.has(distinct)) return;
    this.killed.set(distinct, operationId);
    this.tell(`    kill in ${distinct}`);
    this.restart = this.restart.then(() => this.kill(stack, operationId)).catch((problem: unknown) => this.failures.push(problem));
    await this.restart;
  }

  private async kill(stack: TestStack, operationId: string): Promise<void> {
    await stack.kill('worker');
    rmSync(join(this.folder, 'background-needed'), { force: true });
    // After a journey's first kill, Temporal's timeouts run their full length.
    if (this.killed.size > 1) {
      const client = connectTemporal(stack.configuration.temporal);
      await expireActivities(client, workflowIdOf(operationId)).finally(() => client.connection.close());
    }
    await stack.startPart('worker');
  }
}
