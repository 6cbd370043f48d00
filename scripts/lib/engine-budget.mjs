// The engines whose servers are peers are slow to start. CI runs their suites only for a change that they guard, and only for so long.

export const ENGINE_BUDGET_MS = 10 * 60_000;

/** Returns the engine of a suite such as `contract/peers-kafka` or `e2e/peers kafka-killed`, and undefined for other suites. */
export const peersEngineOf = ({ name }) => (name === 'e2e/data-bucket' ? 'clickhouse' : /peers(?:(?:\.ssh|-lost)? |-)([a-z]+)/.exec(name)?.[1]);

/** Filters the result of `inOrder`. An engine's contract comes first, and its other suites take turns for the time that is left. */
export const withinEngineBudgets = (suites, turn) => {
  const changed = suites.filter((suite) => suite.reason === 'changed' && peersEngineOf(suite) !== undefined);
  const kept = new Set();
  for (const engine of new Set(changed.map(peersEngineOf))) {
    const own = changed.filter((suite) => peersEngineOf(suite) === engine).sort((one, other) => one.name.localeCompare(other.name));
    let leftMs = ENGINE_BUDGET_MS;
    const contract = own.filter(({ name }) => name === `contract/peers-${engine}`);
    for (const suite of new Set([...contract, ...own.slice(turn % own.length), ...own.slice(0, turn % own.length)])) {
      if (suite.expectedMs > leftMs) continue;
      leftMs -= suite.expectedMs;
      kept.add(suite);
    }
  }
  return suites.filter((suite) => peersEngineOf(suite) === undefined || kept.has(suite));
};
