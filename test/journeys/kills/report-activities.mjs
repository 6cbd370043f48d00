// Part of a journey's worker. Each activity reports to worker-kills.ts when its work is done, or well under way, and waits for the answer.
// So the worker can be killed after a side effect and before Temporal hears of it, however short the step is.
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { connect } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { BackgroundProcess } from '../../../services/worker/dist/main/background-process.js';

const UNDER_WAY_MS = 1_500;
const BACKGROUND_AFTER_MS = 45_000;
/** They are called with a step's context, but are no part of its work. */
const BOOKKEEPING = /Journal$|^(placeCluster|raiseFencingToken|lastWatched|endOperation|verifyAnswer)$/;

const report = async (call) => {
  const socket = connect(`${process.env.HOLDFAST_TEST_KILL_FOLDER}/socket`);
  socket.end(JSON.stringify(call));
  await once(socket.resume(), 'close');
};

const reporting =
  (activity, work) =>
  async (context, ...rest) => {
    const result = work(context, ...rest);
    await Promise.race([result, delay(UNDER_WAY_MS, undefined, { ref: false })]);
    const call = activity === 'recordFacts' ? rest[0][0]?.type : activity;
    await report({ operationId: context.operationId, step: context.step, call });
    return result;
  };

const { forwarding, run } = BackgroundProcess.prototype;
BackgroundProcess.prototype.forwarding = function (activities) {
  const all = Object.entries(forwarding.call(this, activities));
  return Object.fromEntries(all.map(([name, work]) => [name, BOOKKEEPING.test(name) ? work : reporting(name, work)]));
};

// Most workers are killed again within seconds. Their second process starts only if an activity or the journey needs it.
BackgroundProcess.prototype.run = async function (signal) {
  const isNeeded = () => this.waiting.length > 0 || existsSync(`${process.env.HOLDFAST_TEST_KILL_FOLDER}/background-needed`);
  while (performance.now() < BACKGROUND_AFTER_MS && !isNeeded() && !signal.aborted) await delay(100);
  return run.call(this, signal);
};
