// Runs single rounds of the real archiver, with stand-ins for the server and the repository.
import { LAYOUT } from '../layout.js';
import { MARIADB } from '../mariadb.dialect.js';
import { NodeFolder } from '../../kit/node-folder.test-support.js';
import { BinlogArchiving, firstUnarchived } from './archiver.js';

const CREDENTIALS = { superuser: { user: 'root', password: 'a' }, replication: { user: 'copy', password: 'b' } };
const archiving = Object.assign(new BinlogArchiving({ dialect: MARIADB, program: async () => 'client', isRunning: async () => true }), {
  grantRights: async () => undefined,
});

let folder: NodeFolder;
afterEach(() => folder.remove());
const node = () => ({ name: 'orders-1', machine: folder.machine });

/** Each file holds only the position at its start. */
const writeLog = (starts: string[], position: string): void => {
  starts.forEach((start, at) => folder.write(`${LAYOUT.data}/binlog.${at + 1}`, start));
  folder.write(`${LAYOUT.data}/binlog.index`, starts.map((_, at) => `./binlog.${at + 1}\n`).join(''));
  folder.write('position', position);
};
const setRole = (role: object): void => folder.write(LAYOUT.role, JSON.stringify(role));

beforeEach(async () => {
  folder = new NodeFolder();
  folder.standIn(
    'client',
    String.raw`case $5 in
      *EVENTS*) printf '1\t2\tGtid_list\t4\t5\t[%s]\n' "$(cat "data/$(echo "$5" | cut -d "'" -f 2)")" ;;
      *STATUS*) [ -e waiting ] && echo 1 || echo 0 ;;
      *FLUSH*) cp position data/binlog.9; echo ./binlog.9 >> data/binlog.index ;;
      *) cat position ;;
    esac`,
  );
  folder.standIn(
    'repository',
    `[ "$1 $2" != "$(cat failing)" ] || { echo 'The bucket is away.' >&2; exit 1; }
    case $1 in
      list) grep "^$2" listed || true ;;
      push) echo "$2" >> pushed ;;
      push-all) while shift 2 && [ $# != 0 ]; do echo "log/$1 $2" >> pushed; done ;;
    esac`,
  );
  folder.standIn('sleep', '[ -e binlog-archiver/flush-test ] || kill $PPID');
  for (const name of ['failing', 'listed', 'binlog-archiver/client.cnf']) folder.write(name, '');
  setRole({ role: 'primary' });
  writeLog(['', '0-1-5', '0-1-5,0-2-8'], '0-2-8');
  await archiving.start(node(), CREDENTIALS, { program: 'repository' });
});

/** Returns what was stored. Of a segment's name, only its positions remain. */
const round = (): string[] => {
  for (const name of ['pushed', 'binlog-archiver/flush-test']) folder.write(name, '');
  folder.run(folder.service);
  return folder
    .read('pushed')
    .replaceAll(/^log\/(binlog-\d{13}-\d{13}-|reached\/)?/gm, '')
    .split('\n')
    .slice(0, -1);
};
const problem = () => archiving.findProblem(node(), CREDENTIALS, []);

it('stores closed files oldest first, and only then notes how far the archive is whole', async () => {
  expect(round()).toEqual(['timeline-0-0', '0-5 data/binlog.1', '5-8 data/binlog.2', '8-8', 'timeline-0-8']);
  expect([await firstUnarchived(node()), await problem()]).toEqual(['binlog.3', undefined]);
});

it('closes a file that has transactions, also by the sets of MySQL', () => {
  writeLog(['a-b:1-3'], 'a-b:1-4:7,\nc-d:tag:1-2');
  expect(round()).toEqual(['timeline-0-0', '3-7 data/binlog.1', 'timeline-0-7']);
});

it('closes no file while commits wait for a replica', async () => {
  writeLog([''], '0-1-2');
  folder.write('waiting', '');
  expect([round(), await problem()]).toEqual([['timeline-0-0'], expect.stringContaining('waiting for a replica')]);
});

it.each([
  ['its note, whatever has arrived after it', 'log/reached/timeline-0-5\nlog/binlog-0-1-7-8\n'],
  ['the files of a release without notes', 'log/binlog-0000000000000-1-0-5\n'],
])('continues after %s', (_, listed) => {
  folder.write('listed', listed);
  expect(round().slice(0, 2)).toEqual(['timeline-0-5', '5-8 data/binlog.2']);
});

it('does not count what a former primary has stored after the fork', () => {
  setRole({ role: 'primary', promotedAt: 70, promotions: ['70-0-5'] });
  folder.write('listed', 'log/reached/timeline-0-9\nlog/reached/timeline-60-9\n');
  expect(round().slice(0, 3)).toEqual(['promotion-70-0-5', 'timeline-70-5', '5-8 data/binlog.2']);
});

it.each([
  ['list log/reached/', []],
  ['list log/', []],
  ['push-all log/', ['timeline-0-0']],
])('notes no progress while "%s" fails, and reports that', async (call, stored) => {
  folder.write('failing', call);
  expect([round(), await problem()]).toEqual([stored, expect.stringContaining('The bucket is away.')]);
  folder.write('failing', '');
  expect([round().at(-1), await problem()]).toEqual(['timeline-0-8', undefined]);
});

it('stores the end of the log of a former primary until that succeeds, and then nothing', () => {
  round();
  setRole({ role: 'replica' });
  folder.write('position', '0-2-9');
  folder.write('failing', 'push-all log/');
  round();
  folder.write('failing', '');
  expect([round(), round()]).toEqual([expect.arrayContaining(['8-9 data/binlog.3']), []]);
});

it('tells whether a former primary has stored the end of its log', async () => {
  const hasRested = (): Promise<boolean> => archiving.awaitRest(node(), 0, new AbortController().signal);
  for (const role of ['primary', 'fenced']) {
    setRole({ role });
    round();
    expect(await hasRested()).toBe(false);
  }
  setRole({ role: 'replica' });
  expect(await hasRested()).toBe(false);
  round();
  expect(await hasRested()).toBe(true);
});
