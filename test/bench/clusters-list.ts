import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { RUNS_DEFAULT, type Benchmark } from './benchmark.js';
import { timed, type Figure } from './figures.js';
import { takeTurns, withStack } from './real-cluster.js';

const LIST_MS_MAX = 200;
/** The last one loads every operation, as all commands do that change a cluster. */
const COMMANDS = ['clusters list', 'operations list', 'backups list listed', 'clusters stop listed --plan-only'];

export const clustersList: Benchmark = {
  name: 'clusters-list',
  measures: './holdfast clusters list and three other commands with one cluster, from the start of the script to its end; against a Node that does nothing.',
  run: (context) =>
    withStack(async (stack) => {
      await stack.deploy('listed');
      const command = (program: string, ...args: string[]) => () => timed(() => promisify(execFile)(program, args, { env: stack.env }));
      const figures: Figure[] = [];
      for (const words of COMMANDS) {
        const figure = { bench: 'clusters-list', what: `${words}; raw: node -e 0`, goal: `≤ ${LIST_MS_MAX} ms` };
        const [ours, raw] = [command(join(REPOSITORY_ROOT, 'holdfast'), ...words.split(' ')), command(process.execPath, '-e', '0')];
        const found = await takeTurns({ figure, ratioMax: Infinity, runs: context.runs ?? RUNS_DEFAULT, ours, raw }, context);
        figures.push({ ...found, met: found.ours <= LIST_MS_MAX });
      }
      return figures;
    }),
};
