// Prints the cells of test/chaos in groups, each of which `./holdfast test --all` runs by itself, each as a line of JSON.
import { failureCells, failureName, killCells, killName } from './cells.js';
import { SHARD_FAULTS } from './resharding.cells.js';

/** Cells of one operation of a scene to which the same happens: `valkey/sharded/local/add-shard/half`. */
const groupsOf = (file: string, names: readonly string[]): { file: string; cells: string; count: number }[] => {
  const groups = new Map<string, number>();
  for (const name of names) {
    const [engine, mode, machine, operation, , what] = name.split('/');
    const group = [engine, mode, machine, operation, what].join('/');
    groups.set(group, (groups.get(group) ?? 0) + 1);
  }
  return [...groups].map(([cells, count]) => ({ file, cells, count }));
};

const groups = [
  ...groupsOf('kill-matrix', killCells().map(killName)),
  ...groupsOf('step-failures', failureCells().map(failureName)),
  ...SHARD_FAULTS.map(({ name }) => ({ file: 'resharding', cells: name, count: 1 })),
];
for (const group of groups) console.log(JSON.stringify(group));
