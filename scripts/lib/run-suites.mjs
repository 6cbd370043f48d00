// Runs suites in parallel, limited by lanes, exclusive resources and the remaining time.


/**
 * Starts the first suite of the list that fits, each time another has ended. One that needs more lanes than are free holds back those
 * after it; one that waits for an exclusive resource does not. Of the first tier every suite is started; of the others only those that are
 * expected to end before `deadline`, by a measured duration: guesses were wrong by a factor of five. A suite that `run` returns is run next, before all others.
 * @param {import('./suites.mjs').Suite[]} suites in the order in which they are to be run, each with `expectedMs`
 * @param {{ lanes: number, deadline: number, run: (suite: object) => Promise<object | undefined>, now?: () => number, stop?: AbortSignal }} options
 *   `deadline` and `now` as performance.now()
 * @returns {Promise<object[]>} those that were not started
 */
export const runSuites = async (suites, { lanes, deadline, run, now = () => performance.now(), stop }) => {
  const waiting = [...suites];
  const left = [];
  const running = new Map();
  const isInTime = (suite) => stop?.aborted !== true && (suite.tier === 'first' || now() + (suite.isMeasured === false ? Infinity : suite.expectedMs) <= deadline);
  const next = () => {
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
  while (waiting.length > 0 || running.size > 0) {
    for (let suite = next(); suite !== undefined; suite = next()) {
      const started = suite;
      const ended = run(started).then((another) => {
        running.delete(started);
        if (another !== undefined) waiting.unshift(another);
      });
      running.set(started, ended);
    }
    if (running.size > 0) await Promise.race(running.values());
  }
  return left;
};
