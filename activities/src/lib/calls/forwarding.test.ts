import { once } from 'node:events';
import { describe, expect, it } from '@jest/globals';
import { RepositoryFailed, WorkerStopping } from '@holdfast/domain';
import { Context } from '@temporalio/activity';
import { MockActivityEnvironment } from '@temporalio/testing';
import { ActivityForwarder, ActivityRunner } from './forwarding.js';
import { cancellationSignal } from './poll.js';

const link = (work: (...args: unknown[]) => Promise<unknown>) => {
  const forwarder: ActivityForwarder = new ActivityForwarder((order) => runner.receive(structuredClone(order)));
  const runner = new ActivityRunner({ work }, async (report) => forwarder.receive(structuredClone(report)), console);
  const environment = new MockActivityEnvironment({ attempt: 3 });
  const call = (...args: unknown[]) => environment.run(forwarder.forwarding(['work'])['work']!, ...args);
  return { forwarder, runner, environment, call };
};

describe('a forwarded activity', () => {
  it('gets its arguments and attempt, and sends progress and its result', async () => {
    const { environment, call } = link(async (...args) => {
      await Context.current().sleep('1ms');
      Context.current().heartbeat({ doneBytes: 7 });
      return [args, Context.current().info.attempt];
    });
    const progress = once(environment, 'heartbeat');
    expect(await call({ step: 'one' }, undefined)).toEqual([[{ step: 'one' }, undefined], 3]);
    expect(await progress).toEqual([{ doneBytes: 7 }]);
  });

  it('fails with the code, the node and the sanitized message that it would have had here', async () => {
    const { call } = link(() => Promise.reject(new RepositoryFailed('repository-refused', 'Refused: password=canary')));
    const failure = { message: 'Refused: password=***', type: 'repository-refused', nonRetryable: true, details: [{ node: 'node-1' }] };
    await expect(call({}, 'node-1')).rejects.toMatchObject({ ...failure, cause: { name: 'RepositoryFailed' } });
  });

  it.each([
    ['CANCELLED', false],
    ['WORKER_SHUTDOWN', true],
  ] as const)('can tell the cancellation %s from the other, and is waited for', async (why, isStopping) => {
    const { environment, runner, call } = link(async () => {
      const signal = cancellationSignal();
      Context.current().heartbeat();
      await once(signal, 'abort');
      return signal.reason instanceof WorkerStopping;
    });
    const begun = once(environment, 'heartbeat');
    const result = call();
    await begun;
    const idle = runner.idle().then(() => 'idle');
    expect(await Promise.race([idle, new Promise((resolve) => setImmediate(resolve, 'busy'))])).toBe('busy');
    environment.cancel(why);
    expect([await result, await idle]).toEqual([isStopping, 'idle']);
  });

  it('is retried if the other end is gone', async () => {
    const { environment, forwarder, call } = link(() => new Promise(() => Context.current().heartbeat()));
    const begun = once(environment, 'heartbeat');
    const result = call();
    await begun;
    forwarder.failAll('It has exited.');
    await expect(result).rejects.toMatchObject({ message: 'It has exited.', nonRetryable: false });
  });
});
