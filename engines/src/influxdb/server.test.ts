// Runs the real start script, with a stand-in for the server.
import { NodeFolder } from '../kit/node-folder.test-support.js';
import { LAYOUT, TASKS_PAUSED } from './layout.js';
import { ensureRunning } from './server.js';

let folder: NodeFolder;
afterEach(() => folder.remove());
beforeEach(async () => {
  folder = new NodeFolder();
  for (const name of [LAYOUT.metadata, LAYOUT.config]) folder.write(name, 'x');
  folder.standIn('influxd', 'echo "$INFLUXD_CONFIG_PATH $INFLUXD_NO_TASKS"');
  await ensureRunning({ machine: folder.machine, engineVersion: '2' });
});

it('starts no server without users', () => {
  folder.write(LAYOUT.metadata, '');
  expect(folder.run(folder.service)).toMatchObject({ status: 1, stdout: expect.stringContaining('Restore a backup') });
});

it('begins one new segment after one that may be torn', () => {
  const shard = `${LAYOUT.data}/wal/app/autogen/1`;
  folder.write(`${shard}/_00009.wal`, 'x');
  folder.run(folder.service);
  folder.run(folder.service);
  expect(folder.run(['ls', shard]).stdout).toBe('_00009.wal\n_00010.wal\n');
});

it('runs no tasks while they are paused', () => {
  folder.write(`${LAYOUT.data}/${TASKS_PAUSED}`, '');
  expect(folder.run(folder.service).stdout).toContain(`/${LAYOUT.runningConfig} true`);
});
