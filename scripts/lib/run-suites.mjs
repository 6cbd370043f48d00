// Runs suites in parallel, limited by lanes, exclusive resources and the remaining time; or predicts such a run.

/** A suite is started only if it would end in time when it takes this multiple of its expected duration. */
const MARGIN = 1.25;

/**
 * Starts the first suite of the list that fits, each time another has ended. One that needs more lanes than are free holds back those
 * after it; one that waits for an exclusive resource does not. Of the first tier every suite is started; of the others only those that are
 * expected to end before `deadline`. A suite that `run` returns is run next, before all others.
 * @param {import('./suites.mjs').Suite[]} suites in the order in which they are to be run, each with `expectedMs`
 * @param {{ lanes: number, deadline: number, run: (suite: object) => Promise<object | undefined>, now?: () => number, stop?: AbortSignal }} options
 *   `deadline` and `now` as performance.now()
 * @returns {Promise<object[]>} those that were not started
 */
export const runSuites = async (suites, { lanes, deadline, run, now = () => performance.now(), stop }) => {
  const queue = { waiting: [...suites], left: [], running: new Map(), lanes };
  const isInTime = (suite) => stop?.aborted !== true && fits(suite, deadline - now());
  while (queue.waiting.length > 0 || queue.running.size > 0) {
    for (let suite = next(queue, isInTime); suite !== undefined; suite = next(queue, isInTime)) {
      const started = suite;
      const ended = run(started).then((another) => {
        queue.running.delete(started);
        if (another !== undefined) queue.waiting.unshift(another);
      });
      queue.running.set(started, ended);
    }
    if (queue.running.size > 0) await Promise.race(queue.running.values());
  }
  return queue.left;
};

/** Returns the suites that `runSuites` starts within `limitMs` if each takes what is expected, with `startMs`. */
export const predictRun = (suites, { lanes, limitMs }) => {
  const queue = { waiting: [...suites], left: [], running: new Map(), lanes };
  const started = [];
  let nowMs = 0;
  const isInTime = (suite) => fits(suite, limitMs - nowMs);
  do {
    for (let suite = next(queue, isInTime); suite !== undefined; suite = next(queue, isInTime)) {
      queue.running.set(suite, nowMs + suite.expectedMs);
      started.push({ ...suite, startMs: nowMs });
    }
    nowMs = Math.min(...queue.running.values());
    for (const [suite, endMs] of queue.running) if (endMs === nowMs) queue.running.delete(suite);
  } while (nowMs < Infinity);
  return started;
};

const fits = (suite, leftMs) => suite.tier === 'first' || suite.expectedMs * MARGIN <= leftMs;

/** Takes the suite to start now out of `waiting`, and moves those that it finds too late to `left`. */
const next = ({ waiting, left, running, lanes }, isInTime) => {
  const free = lanes - [...running.keys()].reduce((sum, suite) => sum + Math.min(suite.lanes, lanes), 0);
  const used = new Set([...running.keys()].flatMap((suite) => suite.uses));
  for (let at = 0; at < waiting.length && free > 0; ) {
    const suite = waiting[at];
    if (!isInTime(suite)) left.push(...waiting.splice(at, 1));
    else if (suite.uses.some((resource) => used.has(resource))) at += 1;
    else if (Math.min(suite.lanes, lanes) > free) return undefined;
    else return waiting.splice(at, 1)[0];
  }
  return undefined;
};
