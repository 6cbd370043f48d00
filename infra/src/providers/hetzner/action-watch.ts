import { CloudUnavailable } from '@holdfast/domain';
import type { CloudTime } from '../cloud/cloud-access.js';
import type { RestClient } from '../cloud/rest-client.js';
import type { Action } from './api-types.js';

const IDS_PER_REQUEST = 25;
const PATIENCE_MS = 600_000;

interface Waiter {
  readonly action: Action;
  waitedMs: number;
  resolve(ended: Action): void;
  reject(error: unknown): void;
}

/** Polls all running actions together, and less often as they get older. */
export class ActionWatch {
  private readonly waiters = new Set<Waiter>();
  private isPolling = false;

  constructor(
    private readonly rest: RestClient,
    private readonly time: CloudTime,
    private readonly isUrgent: boolean,
  ) {}

  /** Returns the action when it has succeeded or failed. */
  async ended(action: Action): Promise<Action> {
    if (action.status !== 'running') return action;
    return new Promise((resolve, reject) => {
      this.waiters.add({ action, waitedMs: 0, resolve, reject });
      if (!this.isPolling) void this.poll();
    });
  }

  private async poll(): Promise<void> {
    this.isPolling = true;
    while (this.waiters.size > 0) {
      const youngestMs = Math.min(...[...this.waiters].map(({ waitedMs }) => waitedMs));
      const pauseMs = Math.min(400 + youngestMs / 10, 1500) * (this.isUrgent ? 1 : 3);
      await this.time.sleep(pauseMs);
      const all = [...this.waiters];
      for (const waiter of all) waiter.waitedMs += pauseMs;
      await Promise.all(Array.from({ length: Math.ceil(all.length / IDS_PER_REQUEST) }, () => this.ask(all.splice(0, IDS_PER_REQUEST))));
    }
    this.isPolling = false;
  }

  private async ask(batch: readonly Waiter[]): Promise<void> {
    try {
      const query = { id: [...new Set(batch.map(({ action }) => action.id))] };
      const { actions } = await this.rest.call<{ actions: Action[] }>({ method: 'GET', path: '/v1/actions', query, isUrgent: this.isUrgent });
      for (const waiter of batch) {
        const { id, command } = waiter.action;
        const ended = actions.find((action) => action.id === id && action.status !== 'running');
        if (ended === undefined && waiter.waitedMs < PATIENCE_MS) continue;
        this.waiters.delete(waiter);
        if (ended !== undefined) waiter.resolve(ended);
        else waiter.reject(new CloudUnavailable(`Hetzner's action ${id} (${command}) has not ended after ${PATIENCE_MS / 60_000} minutes.`));
      }
    } catch (error) {
      for (const waiter of batch) if (this.waiters.delete(waiter)) waiter.reject(error);
    }
  }
}
