import type { EngineNode, Machine } from '@holdfast/domain';
import type { GroupHarness } from '../../../contracts/engines/multi-primary-engine.harness.js';
import type { Member } from '../group/member.js';
import { groupModel } from '../group/model.js';
import { Bench } from './bench.js';

/** Lacks what only the tests of TLS and of HAProxy use. */
export const groupHarness = async (): Promise<GroupHarness> => {
  const bench = new Bench<Member>('mariadb');
  const harness: Partial<GroupHarness> = {
    ...bench.harness,
    engine: groupModel(bench.world).driver(bench.engine),
    parameter: bench.parameter('long_query_time', '3'),
    midJoinMs: 1,
    connect: async (node) => bench.client(node, (member, row) => member.write(row)),
    cutPower: async (node) => void (bench.server(node).hasCrashed = true),
    powerOn: async (node) => bench.server(node).host.boot(),
    tracesOf: async (gone, on) => bench.server(on).knows.filter((address) => address === gone.machine.address),
    async createNode(name): Promise<EngineNode> {
      const node = await bench.harness.createNode(name);
      // The contract's only command is `find FOLDER`, for data that was moved aside.
      const run: Machine['run'] = async ({ argv: [, folder] }) => {
        const found = [...bench.server(node).host.files.keys()].filter((path) => path.startsWith(`${folder}/`));
        return { exitCode: 0, stdout: found.join('\n'), stderr: '' };
      };
      return { ...node, machine: { ...node.machine, run } };
    },
  };
  return harness as GroupHarness;
};
