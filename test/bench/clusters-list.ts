import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { RUNS_DEFAULT, type Benchmark } from './benchmark.js';
import { timed } from './figures.js';
import { takeTurns, withStack } from './real-cluster.js';

const LIST_MS_MAX = 250;

export const clustersList: Benchmark = {
  name: 'clusters-list',
  measures: './holdfast clusters list with one cluster, from the start of the script to its end; against a Node that does nothing.',
  run: (context) =>
    withStack(async (stack) => {
      await stack.deploy('listed');
      const command = (program: string, ...args: string[]) => () => timed(() => promisify(execFile)(program, args, { env: stack.env }));
      const figure = { bench: 'clusters-list', what: 'the whole command; raw: node -e 0', goal: `≤ ${LIST_MS_MAX} ms` };
      const [ours, raw] = [command(join(REPOSITORY_ROOT, 'holdfast'), 'clusters', 'list'), command(process.execPath, '-e', '0')];
      const found = await takeTurns({ figure, ratioMax: Infinity, runs: context.runs ?? RUNS_DEFAULT, ours, raw }, context);
      return [{ ...found, met: found.ours <= LIST_MS_MAX }];
    }),
};
