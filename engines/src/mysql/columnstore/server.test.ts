// ColumnStore is not among the gate's servers, so these tests keep its scripts and the driver in step.
import { readScript } from '@holdfast/infra/scripts';
import { WORKSPACE } from '../../kit/backup-workspace.js';
import { NodeFolder } from '../../kit/node-folder.test-support.js';
import { METADATA } from './engine-config.js';
import { LAYOUT, PORTS } from './layout.js';
import { STILL_LOCKED } from './sandbox.js';
import { prepareCommand } from './server.js';
import { CLIENT_OPTIONS, COPY_UNDER_LOCK } from './snapshot.js';

let folder: NodeFolder;
afterEach(() => folder.remove());
beforeEach(() => void (folder = new NodeFolder()));

it('has the same ports, paths and messages in its scripts as in the driver, and writes every script that they run', async () => {
  const text = ['start.sh', 'supervise.sh', 'listen.pl'].map((name) => readScript(import.meta.url, `scripts/${name}`)).join('');
  const shared = [...Object.values(PORTS), ...Object.values(LAYOUT), METADATA, STILL_LOCKED];
  expect(shared.filter((value) => !text.includes(String(value)))).toEqual([LAYOUT.parameters]);
  await prepareCommand(folder, folder.path);
  const run = [...text.match(/(?<=(?:perl|bash) )scripts\/\S+/g), 'scripts/trim-journal.pl'];
  expect(run.filter((name) => folder.read(name) === '')).toEqual([]);
});

it('does not start without its data', async () => {
  expect(folder.run(await prepareCommand(folder, folder.path))).toMatchObject({ status: 1, stdout: expect.stringContaining('data of this node is missing') });
});

it("starts without a network, and with the clients' sockets", async () => {
  for (const name of [LAYOUT.unfinished, LAYOUT.settings, LAYOUT.engineConfig]) folder.write(name, '');
  for (const name of ['ErrorMessage', 'MessageFile']) folder.write(`etc/columnstore/${name}.txt`, '');
  folder.standIn('bwrap', '[ -S /dev/fd/3 ] && [ -S /dev/fd/4 ] && echo "$@"');
  const { stdout } = folder.run([...(await prepareCommand(folder, folder.path)), '127.0.0.1', '0', '0']);
  expect(stdout).toMatch(/--unshare-net .* --ro-bind-try \/etc\/ssl \/etc\/ssl .* bash scripts\/supervise \S+ 1\n/);
});

it.each([
  ['takes a copy whose lock has lasted', 'nothing', 0],
  ['refuses a copy whose lock has ended early', 'UNLOCK', 1],
])('%s', (_, failing, status) => {
  for (const name of [`${LAYOUT.columns}/table`, `${WORKSPACE}/copied`]) folder.write(name, '');
  folder.standIn('mariadb', `while read -r verb _ && [ $verb != ${failing} ]; do echo done; done`);
  folder.standIn('mariadb-backup', 'for last; do :; done; mkdir -p "${last#*=}"');
  const result = folder.run(['bash', '-c', COPY_UNDER_LOCK, 'bash', 'usr/bin', CLIENT_OPTIONS, LAYOUT.socket]);
  expect([result.status, /^\d{13} \d+\n$/.test(result.stdout)]).toEqual([status, status === 0]);
});
