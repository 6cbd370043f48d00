// Replaces the time, the randomness and the network of this process, for good. It must be loaded before the product.
import { AsyncLocalStorage } from 'node:async_hooks';
import crypto from 'node:crypto';
import dgram from 'node:dgram';
import { EventEmitter, getEventListeners } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import timers from 'node:timers';
import timerPromises from 'node:timers/promises';
import { Random } from './random.js';
import { Scheduler, START_MS, Timer } from './scheduler.js';

/** Each simulation sets its own. */
export const platform = {
  scheduler: new Scheduler(),
  random: new Random(0),
  answerDatagram: (_address: string, _text: string): string | undefined => undefined,
};

export const realNowMs = performance.now.bind(performance);

const combinedSignals: AbortSignal[] = [];

/** Lets an ended simulation be collected. Node.js keeps every combined signal that has a listener, and with it all work that was abandoned. */
export const releaseSignals = (): void => {
  for (const signal of combinedSignals.splice(0))
    for (const listener of getEventListeners(signal, 'abort')) signal.removeEventListener('abort', listener as () => void);
};

type Callback = (...args: unknown[]) => void;

const after = (ms: number, act: () => void, everyMs?: number): Timer => platform.scheduler.set(new Timer(act, everyMs), ms);

const clear = (timer?: Timer): void => {
  if (timer) timer.isCleared = true;
};

const virtualTimers = {
  setTimeout: (act: Callback, ms = 1, ...args: unknown[]) => {
    const timer = after(Math.max(1, ms), () => act(...args));
    return Object.assign(timer, { refresh: () => platform.scheduler.reset(timer, ms) });
  },
  setInterval: (act: Callback, ms: number) => after(ms, act, ms),
  setImmediate: (act: Callback) => after(0, act),
  clearTimeout: clear,
  clearInterval: clear,
};

const delay = (ms: number, value?: unknown, { signal }: { signal?: AbortSignal } = {}): Promise<unknown> =>
  new Promise((resolve, reject) => {
    const timer = after(Math.max(1, ms), () => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    });
    const abort = (): void => {
      clear(timer);
      reject(Object.assign(new Error('The operation was aborted', { cause: signal?.reason }), { name: 'AbortError', code: 'ABORT_ERR' }));
    };
    if (signal?.aborted === true) abort();
    else signal?.addEventListener('abort', abort, { once: true });
  });

class VirtualDate extends Date {
  constructor(...args: unknown[]) {
    super(...((args.length === 0 ? [platform.scheduler.now] : args) as [number]));
  }

  static override now(): number {
    return platform.scheduler.now;
  }
}

class DatagramSocket extends EventEmitter {
  send(text: string, _port: number, address: string): void {
    const answer = platform.answerDatagram(address, text);
    if (answer !== undefined) after(1, () => this.emit('message', answer));
  }

  unref(): this {
    return this;
  }

  close(): void {
    this.removeAllListeners();
  }
}

const randomBytes = (count: number): Buffer => platform.random.bytes(count);
const randomUUID = (): string =>
  randomBytes(15)
    .toString('hex')
    .replace(/(.{8})(.{4})(.{3})(.{3})/, '$1-$2-4$3-8$4-');

// Temporal's workflow library expects AsyncLocalStorage as a global, as its sandbox has it.
Object.assign(globalThis, virtualTimers, { Date: VirtualDate, AsyncLocalStorage });
Object.assign(timers, virtualTimers);
Object.assign(timerPromises, { setTimeout: delay });
Object.assign(crypto, { randomUUID, randomBytes });
Object.assign(globalThis.crypto, { randomUUID });
Object.assign(dgram, { createSocket: () => new DatagramSocket() });
performance.now = () => platform.scheduler.now - START_MS;
Math.random = () => platform.random.fraction();
AbortSignal.timeout = (ms) => {
  const controller = new AbortController();
  after(ms, () => controller.abort(new DOMException('The operation timed out.', 'TimeoutError')));
  return controller.signal;
};
const anySignal = AbortSignal.any.bind(AbortSignal);
AbortSignal.any = (signals) => {
  const signal = anySignal(signals);
  combinedSignals.push(signal);
  return signal;
};
net.Socket.prototype.connect = () => {
  throw new TypeError('A simulation opens no connection.');
};
syncBuiltinESMExports();
// It would end a real worker.
process.on('unhandledRejection', (error) => platform.scheduler.fail(error));
