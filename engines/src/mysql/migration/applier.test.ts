// Runs the real applier on the target's own log, with a stand-in for the source's client.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { waitFor } from '@holdfast/infra/waiting';
import { bytes, counted, event, logOf, query, zeros } from '../binlog.test-support.js';
import { LAYOUT } from '../layout.js';
import { NodeFolder } from '../../kit/node-folder.test-support.js';
import { readProblem, setWriter, startApplier } from './applier.js';

const PATIENCE_MS = 60_000;
/** Like a server, it keeps the position, and forgets what was not committed. */
const CLIENT = String.raw`: > open
while read -r line; do
  echo "$line" >> open
  case $line in
    *'FOR UPDATE'*) cat position ;;
    *max_allowed_packet*) echo 1000000 ;;
    *COMMIT*)
      [ ! -e failure ] || { cat failure >&2; exit 1; }
      cat open >> committed && : > open
      echo "$line" | sed "s/.*position = '$(cat position)', '\([^']*\)', NULL.*/\1/" > next && mv next position
      echo 1 ;;
  esac
done`;

const begun = (row: string): Buffer =>
  bytes(event(162, zeros(19)), event(19, zeros(8), counted('shop'), counted('orders'), [1, 15]), event(23, zeros(6), [1, 0, 1, 1], `<${row}>`));
const committed = (row: string): Buffer => bytes(begun(row), event(16, zeros(8)));

let folder: NodeFolder;
let applier: ChildProcess;
beforeEach(() => void (folder = new NodeFolder()));
afterEach(async () => {
  if (applier.kill()) await once(applier, 'exit');
  folder.remove();
});

const start = async (offset: number, ...files: Buffer[][]): Promise<void> => {
  files.forEach((events, at) => {
    const log = logOf(events);
    // The format event says where it ends.
    log.writeUInt32LE(logOf([]).length, 4 + 13);
    folder.write(`${LAYOUT.data}/binlog.0${at + 1}`, log);
  });
  folder.write('position', `1:binlog.01:${offset}\n`);
  folder.write(LAYOUT.role, JSON.stringify({ role: 'primary' }));
  const job = { id: 'ab', reversePassword: 'a', source: { databases: ['shop'], excludedTables: [], password: 'b' } };
  await startApplier({ job, machine: folder.machine, towardsSource: async () => ['sh', '-c', CLIENT], targetClient: async () => ['false'] }, false);
  await setWriter(folder, 'target');
  applier = spawn(folder.service[0], folder.service.slice(1), { cwd: folder.path, stdio: 'ignore' });
};

const soon = (look) => waitFor(look, { timeoutMs: PATIENCE_MS / 2, intervalMs: 10, onTimeout: () => new Error(`It stays at ${folder.read('position')}`) });
const rows = (): string[] =>
  [...folder.read('committed').matchAll(/BINLOG '(.*)'/g)].flatMap(([, text]) => /<(\w+)>/.exec(Buffer.from(text, 'base64').toString())?.[1] ?? []);

it.each([
  ['what follows the stored position', logOf([committed('a')]).length, committed('b'), ['b', 'c']],
  ['all but the half transaction of a crash', 4, begun('b'), ['a', 'c']],
])(
  'applies %s once, and moves the position with it',
  async (_, offset, second, applied) => {
    await start(offset, [committed('a'), second], [committed('c')]);
    await soon(async () => folder.read('position') === `1:binlog.02:${logOf([committed('c')]).length}\n` || undefined);
    expect(rows()).toEqual(applied);
  },
  PATIENCE_MS,
);

it.each([
  ['removed its binary log', [], true],
  ['changed a definition', [[query('DROP TABLE orders'), committed('a')]], true],
  ['ERROR 1062', [[committed('a')]], true],
  ['ERROR 2013', [[committed('a')]], false],
])(
  'stays at its position, and reports: %s',
  async (text, files, isFinal) => {
    if (text.startsWith('ERROR')) folder.write('failure', text);
    await start(4, ...files);
    expect(await soon(() => readProblem(folder, 'target'))).toEqual({ text: expect.stringContaining(text), isFinal });
    expect([rows(), folder.read('position')]).toEqual([[], '1:binlog.01:4\n']);
  },
  PATIENCE_MS,
);
