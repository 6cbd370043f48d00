// Runs the real archiver of a Galera member for some rounds, with stand-ins for the server, the repository and the clock.
import { NodeFolder } from '../../kit/node-folder.test-support.js';
import { MARIADB } from '../mariadb.dialect.js';
import { GroupArchiving, ROUND_SECONDS } from './archiver.js';

const CREDENTIALS = { superuser: { user: 'root', password: 'a' }, replication: { user: 'copy', password: 'b' } };
const archiving = new GroupArchiving({ dialect: MARIADB, program: async () => 'client' });
const VIEW = '0000000a-1\t7\n';
const TIMELINE = 9_000_000_000_010;

let folder: NodeFolder;
afterEach(() => folder.remove());
const node = () => ({ name: 'orders-1', machine: folder.machine });

beforeEach(async () => {
  folder = new NodeFolder();
  folder.standIn(
    'client',
    String.raw`case $5 in
      *EVENTS*) printf '1\t2\tGtid_list\t4\t5\t[%s]\n' "$(cat "data/$(echo "$5" | cut -d "'" -f 2)")" ;;
      *STATUS*) cat view ;;
      *FLUSH*) cp position data/binlog.2; echo ./binlog.2 >> data/binlog.index ;;
      *) cat position ;;
    esac`,
  );
  folder.standIn(
    'repository',
    `case $1 in
      list) find log/reached -type f | sort ;;
      pull) cp "$2" "$3" ;;
      push) cp "$3" "$2" ;;
      push-all) [ ! -e "log/$3" ] || exit 3; while shift 2 && [ $# != 0 ]; do cp "$2" "log/$1"; done ;;
    esac`,
  );
  // A round's first second is all of it.
  folder.standIn(
    'sleep',
    '[ -e role.json ] && rm role.json || echo 1 > role.json; echo $(($(cat clock) + 45)) > clock; [ "$(cat clock)" -lt "$(cat end)" ] || kill $PPID',
  );
  folder.standIn('date', '[ "$1" = +%s ] && cat clock || echo "$(cat clock)000000000"');
  const files = { clock: '1000', view: VIEW, position: '0-1-9', 'data/binlog.1': '0-1-3,1-1-70', 'data/binlog.index': './binlog.1\n' };
  for (const [name, text] of Object.entries({ ...files, 'log/reached/other': '', 'binlog-archiver/client.cnf': '' })) folder.write(name, text);
  await archiving.start(node(), CREDENTIALS, { program: 'repository' });
});

/** Another member has stored the log up to this position, with all commits before the time 5000. */
const noteOfOther = (position: number | string, view = VIEW): void =>
  folder.write(`log/reached/group-${TIMELINE}-0000000004-${folder.run(['cksum'], view).stdout.split(' ')[0]}-orders-2`, `5000 0-0-${position}\n`);

/** Returns the stored segments as TIME-FROM-TO. */
const afterRounds = (rounds: number): string[] => {
  folder.write('end', String(Number(folder.read('clock')) + rounds * ROUND_SECONDS));
  folder.run(folder.service);
  return [...folder.run(['ls', 'log']).stdout.matchAll(/^binlog-\d+-0*(.*)$/gm)].map(([, rest = '']) => rest);
};

it('stands by while the member that archives is in the group, and takes over when its notes stop', () => {
  noteOfOther(5);
  expect(afterRounds(9)).toEqual([]);
  expect(afterRounds(10)).toEqual(['1810000-5-9']);
});

it('takes over at once when the group has changed, and leaves out its own transactions when it counts', () => {
  noteOfOther(5, '0000000a-1\t6\n');
  expect(afterRounds(2)).toEqual(['1000000-5-9', '1045000-9-9']);
});

it('lets the others try first if its log would leave a gap', () => {
  noteOfOther(2, '0000000a-1\t6\n');
  expect(afterRounds(3)).toEqual([]);
  expect(afterRounds(4)).toEqual(['1270000-3-9']);
});

it('uses nothing of a note that holds more than GTIDs', () => {
  noteOfOther("5'", '0000000a-1\t6\n');
  expect(afterRounds(3)).toEqual([]);
  expect(afterRounds(4)).toEqual(['1270000-3-9']);
});

it('claims nothing outside a majority', async () => {
  folder.write('view', '');
  expect([afterRounds(1), await archiving.findProblem(node(), CREDENTIALS, [])]).toEqual([[], undefined]);
});

it("names a backlog by the time of the last note, or an earlier one if another member's file has that name", () => {
  noteOfOther(5, '0000000a-1\t6\n');
  folder.write('data/binlog.2', '0-1-9');
  folder.write('data/binlog.index', './binlog.1\n./binlog.2\n');
  folder.write(`log/binlog-${TIMELINE}-0000000005000-5-9`, '');
  expect(afterRounds(2)).toEqual(['4999-5-9', '5000-5-9', '1045000-9-9']);
});

it('reports GTIDs that are behind the archive', async () => {
  noteOfOther(12, '0000000a-1\t6\n');
  expect([afterRounds(1), await archiving.findProblem(node(), CREDENTIALS, [])]).toEqual([[], expect.stringContaining('0-1-9 is behind the archive')]);
});
