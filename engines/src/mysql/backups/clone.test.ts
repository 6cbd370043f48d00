// Runs the real scripts around a local clone, with stand-ins for the clients.
import { readScript } from '@holdfast/infra/scripts';
import { WORKSPACE } from '../../kit/backup-workspace.js';
import { NodeFolder } from '../../kit/node-folder.test-support.js';
import { removeSnapshot, SNAPSHOT } from '../upgrade/snapshot.js';
import { CLONE } from './take.js';

const WHILE_LOCKED = readScript(import.meta.url, 'scripts/clone-while-locked.sh');
const BUSY_ONCE = "echo CLONE >> calls; ! mkdir asked || { echo 'Too many concurrent clone operations'; exit 1; }";
const clone = ['sh', '-c', CLONE, 'sh', 'cloner', 'options', 'copy', 'CLONE'];

let folder: NodeFolder;
afterEach(() => folder.remove());
beforeEach(() => {
  folder = new NodeFolder();
  folder.standIn('sleep', '');
});

it.each([
  ['gives the lock back while the server makes another clone', BUSY_ONCE, 0, 'LOCK CLONE UNLOCK LOCK CLONE PACK UNLOCK'],
  ['packs nothing after a failed clone', 'exit 1', 1, 'LOCK UNLOCK'],
])('%s', (_, cloner, status, calls) => {
  folder.standIn('cloner', cloner);
  folder.standIn('locker', 'while read -r verb _; do echo $verb >> calls; [ $verb != LOCK ] || echo 1; done');
  folder.write(`${WORKSPACE}/lock.sql`, 'LOCK\n');
  const result = folder.run(['bash', '-c', WHILE_LOCKED, 'bash', `${WORKSPACE}/lock.sql`, 'archive', ...clone], 'locker', { pack: 'echo PACK >> calls' });
  expect([result.status, folder.read('calls').trim().split('\n')]).toEqual([status, calls.split(' ')]);
});

it('waits for another clone if it holds no lock', () => {
  folder.standIn('cloner', BUSY_ONCE);
  expect([folder.run([...clone, 'wait']).status, folder.read('calls')]).toEqual([0, 'CLONE\nCLONE\n']);
});

it("ends only an upgrade's own clone when it removes the snapshot", async () => {
  folder.standIn('client', 'case $4 in *KILL*) echo "$4" > killed ;; *LOCAL%upgrade-snapshot%*) [ -e killed ] || echo 7 ;; esac');
  folder.write(`${SNAPSHOT}/../client`, 'client');
  folder.write(`${SNAPSHOT}/table`, 'rows');
  await removeSnapshot({ machine: { ...folder.machine, removeService: async () => undefined } });
  expect([folder.read('killed'), folder.read(`${SNAPSHOT}/table`)]).toEqual(['--execute=KILL 7\n', '']);
});
