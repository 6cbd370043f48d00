// mariadb-backup sends the redo log in the same stream as the data, so it falls behind a busy server whenever the receiver pauses.
import type { EngineNode, Machine } from '@holdfast/domain';
import { ask } from './engine-mysql.harness.js';
import { TEST_TIMEOUT_MS } from '../engine.contract-context.js';
import { deploy, type EngineHarness, join, type MakeEngineHarness, never } from '../engine.harness.js';
import { eventually } from '../../machines/machine.harness.js';
import { installWithCertificate } from '../node-identity.js';

const GIB = 1024 ** 3;
/** Of 1 KB that does not compress: more than the smallest redo log and the buffers of the stream together. */
const ROWS = 90_000;
/** The smallest machine whose disk does not limit the redo log. */
const TUNED_FOR = { memoryBytes: GIB / 4, cpuCount: 1, diskBytes: 20 * GIB, leastMemoryBytes: GIB / 4, mostCpuCount: 1 };

const insert = (node: EngineNode, rows: number): Promise<unknown> =>
  ask(node, `INSERT INTO app.bulk (filler) SELECT RANDOM_BYTES(1000) FROM app.seq_1_to_${rows}`);

/** The same machine, whose `pv` stops reading after the first MiB until the file `go-on` exists. */
const withPause = async (machine: Machine): Promise<Machine> => {
  const tools = await machine.ensureSoftware('age', 'any');
  const binDirectory = `${machine.dataDirectory}/pausing`;
  const link = 'mkdir "$1" && ln -s "$0/age" "$0/age-keygen" "$0/zstd" "$1"';
  await machine.run({ argv: ['sh', '-c', link, tools.binDirectory, binDirectory], timeoutMs: TEST_TIMEOUT_MS });
  const pause = 'dd bs=1M count=1 iflag=fullblock status=none; touch paused; until [ -e go-on ]; do sleep 0.1; done';
  await machine.writeFile('pausing/pv', `#!/bin/sh\n${pause}\nexec ${tools.binDirectory}/pv "$@"\n`, { mode: 0o700 });
  const ensureSoftware: Machine['ensureSoftware'] = async (name, version) =>
    name === 'age' ? { ...tools, binDirectory } : machine.ensureSoftware(name, version);
  return new Proxy(machine, { get: (target, name) => (name === 'ensureSoftware' ? ensureSoftware : (Reflect.get(target, name, target) as unknown)) });
};

export const busyCopy = (name: string, make: MakeEngineHarness): void => {
  describe(`${name} that writes while its copy pauses`, () => {
    let harness: EngineHarness, primary: EngineNode, node: EngineNode, pausing: EngineNode;

    beforeAll(async () => {
      const plain = await make();
      harness = { ...plain, createNode: async (nodeName) => ({ ...(await plain.createNode(nodeName)), tunedFor: TUNED_FOR }) };
      ({ primary } = await deploy(harness, 'busy', 0));
      node = await harness.createNode('busy-2');
      await installWithCertificate(harness.engine, node);
      pausing = { ...node, machine: await withPause(node.machine) };
      await ask(primary, 'CREATE TABLE app.bulk (id INT AUTO_INCREMENT PRIMARY KEY, filler VARBINARY(1000))');
      // More than the stream's buffers hold.
      await insert(primary, ROWS / 2);
    }, TEST_TIMEOUT_MS);
    afterAll(() => harness.destroy(), TEST_TIMEOUT_MS);

    const setRedo = (size: string | null): Promise<unknown> =>
      harness.engine.configure(primary, { parameters: { innodb_log_file_size: size } }, harness.credentials);

    const copyUnderLoad = async (): Promise<void> => {
      const { machine } = node;
      for (const file of ['paused', 'go-on']) await machine.removePath(file);
      const load = async (): Promise<void> => {
        await eventually('the copy pauses', () => machine.fileExists('paused'), TEST_TIMEOUT_MS);
        await insert(primary, ROWS).finally(() => machine.writeFile('go-on', ''));
      };
      await Promise.all([load(), harness.engine.cloneFrom(pausing, primary, harness.credentials, never())]);
    };

    it(
      'says which parameter to raise if its redo log is too small',
      async () => {
        await setRedo('32M');
        await expect(copyUnderLoad()).rejects.toThrow(/^busy-1: it overwrote its redo log .* --set innodb_log_file_size=/);
      },
      TEST_TIMEOUT_MS,
    );

    it(
      'gets a replica with the redo log that Holdfast gives it',
      async () => {
        await setRedo(null);
        expect(await ask(primary, 'SELECT @@innodb_log_file_size DIV 1048576 AS mib')).toEqual([{ mib: 256 }]);
        await copyUnderLoad();
        await join(harness, node, primary);
        expect(await ask(node, 'CHECKSUM TABLE app.bulk')).toEqual(await ask(primary, 'CHECKSUM TABLE app.bulk'));
      },
      TEST_TIMEOUT_MS,
    );
  });
};
