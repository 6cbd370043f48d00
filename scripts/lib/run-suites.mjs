// Runs suites in parallel, limited by lanes and exclusive resources; or predicts how long that takes.

/**
 * Starts the first suite of the list that fits, each time another has ended. One that needs more lanes than are free holds back those
 * after it; one that waits for an exclusive resource does not. A suite that `run` returns is run next, before all others.
 * @param {import('./suites.mjs').Suite[]} suites in the order in which they are to be run
 * @param {{ lanes: number, run: (suite: object) => Promise<object | undefined>, stop?: AbortSignal }} options
 * @returns {Promise<object[]>} those that were not started
 */
export const runSuites = async (suites, { lanes, run, stop }) => {
  const queue = { waiting: [...suites], running: new Map(), lanes };
  const take = () => (stop?.aborted ? undefined : next(queue));
  for (;;) {
    for (let suite = take(); suite !== undefined; suite = take()) {
      const started = suite;
      const ended = run(started).then((another) => {
        queue.running.delete(started);
        if (another !== undefined) queue.waiting.unshift(another);
      });
      queue.running.set(started, ended);
    }
    if (queue.running.size === 0) return queue.waiting;
    await Promise.race(queue.running.values());
  }
};

/**
 * Returns how long `runSuites` takes if each suite takes its `expectedMs`.
 * @type {(suites: import('./suites.mjs').Suite[], lanes: number) => number}
 */
export const predictMs = (suites, lanes) => {
  const queue = { waiting: [...suites], running: new Map(), lanes };
  for (let nowMs = 0; ; ) {
    for (let suite = next(queue); suite !== undefined; suite = next(queue)) queue.running.set(suite, nowMs + suite.expectedMs);
    if (queue.running.size === 0) return nowMs;
    nowMs = Math.min(...queue.running.values());
    for (const [suite, endMs] of queue.running) if (endMs === nowMs) queue.running.delete(suite);
  }
};

/** Takes the suite to start now out of `waiting`. */
const next = ({ waiting, running, lanes }) => {
  const free = lanes - [...running.keys()].reduce((sum, suite) => sum + Math.min(suite.lanes, lanes), 0);
  const used = new Set([...running.keys()].flatMap((suite) => suite.uses));
  for (let at = 0; at < waiting.length && free > 0; ) {
    const suite = waiting[at];
    if (suite.uses.some((resource) => used.has(resource))) at += 1;
    else if (Math.min(suite.lanes, lanes) > free) return undefined;
    else return waiting.splice(at, 1)[0];
  }
  return undefined;
};
