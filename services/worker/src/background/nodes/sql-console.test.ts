import { expect, it } from '@jest/globals';
import { consoleHandlers, type IfWatched } from './sql-console.js';

it('gives a statement to one worker, although two watch its cluster', async () => {
  const entered: string[] = [];
  const workerNamed = (name: string) => {
    const ifWatched: IfWatched = (_, work) => {
      entered.push(name);
      return work({ nodes: [] } as never);
    };
    return consoleHandlers({ engines: {}, secrets: {} } as never, ifWatched);
  };
  const [first, second] = [workerNamed('first'), workerNamed('second')];
  const node = { clusterId: 'c-shop-1', nodeId: 'n1' };
  const request = { ...node, runnerId: String(await second.findStatementRunner(node)), statement: {} as never };
  expect(first.runStatement(request)).toBeUndefined();
  await expect(second.runStatement(request)).rejects.toThrow();
  expect(entered).toEqual(['second', 'second']);
});
