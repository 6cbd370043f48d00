// Runs the real programs of a replay, with stand-ins for the repository, the decoder and the client.
import { crc32 } from 'node:zlib';
import { readScript } from '@holdfast/infra/scripts';
import { WORKSPACE } from '../../kit/backup-workspace.js';
import { bytes, event, four, logOf, query, zeros } from '../binlog.test-support.js';
import { NodeFolder } from '../../kit/node-folder.test-support.js';
import { REPLAY_EXIT_CODES } from './sandbox.js';

const script = (name: string): string => readScript(import.meta.url, `scripts/${name}`);
const PROGRAMS = { find_range: script('find-range.pl'), unmask: script('unmask.pl'), split: script('split-statements.pl') };
const transaction = (number: number, text = `<${number}>`): Buffer => bytes(event(162, four(number), zeros(15)), query(text));

let folder: NodeFolder;
afterEach(() => folder.remove());
beforeEach(() => {
  folder = new NodeFolder();
  folder.run(['mkdir', WORKSPACE]);
  folder.standIn('repository', 'cp "$2" "$3"');
  folder.standIn('decoder', 'shift $(($# - 3)); head -c "${2#*=}" "$3" | tail -c "+${1#*=}" | grep -ao "<[^<>]*>"; echo "/*!*/;"');
  folder.standIn('client', 'cat >> applied');
  folder.standIn('sleep', '');
  folder.write('first', logOf([transaction(1), transaction(2)]));
  folder.write('second', logOf([transaction(3), transaction(4)]));
});

const replay = (position: number, ...steps: string[]) =>
  folder.run(
    ['bash', '-c', script('replay.sh'), 'bash', String(position), 'repository', 'decoder', 'ff'.repeat(6), 'suffix', 'client'],
    steps.join('\n'),
    PROGRAMS,
  );

it('replays only the transactions between the two positions', () => {
  expect(replay(1, 'first 0 2 0', 'second 2 3 0')).toEqual({ status: 0, stdout: 'first\nsecond\n3\n', stderr: '' });
  expect(folder.read('applied').match(/\d/g)).toEqual(['2', '3']);
});

it.each([
  ['follows a gap', 'second 2 4 0', REPLAY_EXIT_CODES.mismatch],
  ['has less than its name says', 'first 0 3 0', REPLAY_EXIT_CODES.mismatch],
  ['cannot be fetched', 'lost 0 2 0', REPLAY_EXIT_CODES.notFetched],
])('applies nothing of a segment that %s', (_, step, status) => {
  expect([replay(1, step).status, folder.read('applied')]).toEqual([status, '']);
});

it.each([
  ['client', `cat > /dev/null; echo "ERROR 1062 (23000) at line 1: Duplicate entry 'private'" >&2; exit 1`, 'ERROR 1062 (23000)\n'],
  ['decoder', 'exit 1', ''],
])('fails with the %s, and quotes no row', (program, failure, stderr) => {
  folder.standIn(program, failure);
  expect(replay(0, 'first 0 2 0')).toMatchObject({ status: 1, stderr });
});

it("keeps a statement whole that contains the decoder's delimiter", () => {
  folder.write('first', logOf([transaction(1, '<a /*!*/; b>')]));
  expect([replay(0, 'first 0 1 0').status, folder.read('applied')]).toEqual([0, '<a /*!*/; b>\n/*!*/;suffix\n']);
});

it('splits a large statement into pieces that have its table map and valid checksums', () => {
  const rows = (isLast: number): Buffer => {
    const unsummed = event(23, zeros(6), [isLast, 0], 'x'.repeat(69), zeros(4)).subarray(0, -4);
    return bytes(unsummed, four(crc32(unsummed)));
  };
  const map = event(19, zeros(20));
  const log = logOf([map, rows(0), rows(0), rows(1)]);
  folder.write('large', log);
  const { stdout } = folder.run(['perl', '-e', PROGRAMS.split, 'large', ...[logOf([]).length, log.length, 150].map(String)]);
  expect(stdout).toBe(logOf([map, rows(0), rows(1), map, rows(1)]).toString('latin1'));
});
