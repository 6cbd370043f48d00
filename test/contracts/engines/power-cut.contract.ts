import { expect, it } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { removeStalePidFiles } from '@holdfast/infra/machine-files';
import { readRows, type EngineHarness } from './engine.harness.js';
import { eventually, LIMIT } from '../machines/machine.harness.js';

/** A primary with the rows 1 to 3. */
export interface LockedServer {
  readonly harness: EngineHarness;
  readonly node: EngineNode;
  readonly service: string;
  readonly pidFile: string;
}

export const servesItsRows = async ({ harness, node }: LockedServer): Promise<void> => {
  let rows: unknown;
  const answers = async (): Promise<boolean> => Array.isArray((rows = await readRows(harness, node).catch((problem: unknown) => problem)));
  await eventually(`${node.name} answers`, answers, 45_000);
  expect(rows).toEqual([1, 2, 3]);
};

/** Only the machine starts the server again: the engine's driver is not called. */
export const pidFiles = (server: () => LockedServer): void => {
  const pidOf = async (service: string): Promise<number | undefined> => (await server().node.machine.serviceStatus(service)).pid;
  const killWithPidFile = async (content: string): Promise<void> => {
    const { node, service, pidFile } = server();
    const pid = await pidOf(service);
    await node.machine.run({ argv: ['sh', '-ec', '[ -s "$1" ]; printf %s "$2" > "$1"; kill -KILL "$3"', 'sh', pidFile, content, String(pid)], ...LIMIT });
    await eventually('the killed server is gone', async () => (await pidOf(service)) !== pid);
  };

  it('keeps the pid file while the server runs', async () => {
    const { node, service, pidFile } = server();
    await removeStalePidFiles(node.machine, [pidFile]);
    expect(Number.parseInt(await node.machine.readFile(pidFile), 10)).toBe(await pidOf(service));
  });

  it('starts when another process has its old pid, and leaves that process alone', async () => {
    const { machine } = server().node;
    await machine.ensureService({ name: 'other', argv: ['sleep', 'infinity'], stopSignal: 'SIGTERM' });
    const other = await pidOf('other');
    await killWithPidFile(`${other}\n`);
    await servesItsRows(server());
    expect(await pidOf('other')).toBe(other);
    await machine.removeService('other');
  });

  it('starts when its pid file is empty', async () => {
    await killWithPidFile('');
    await servesItsRows(server());
  });
};
