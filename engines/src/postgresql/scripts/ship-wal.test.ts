import { beforeEach, expect, it } from '@jest/globals';
import { ScriptFolder } from '../../kit/script-folder.test-support.js';
import { SEGMENT_BYTES, segmentFile } from '../archived-log.js';
import { SHIPPER_SCRIPT, SLOT } from '../archiving.js';
import { LAYOUT } from '../layout.js';

const folder = new ScriptFolder();
const WAL = `${LAYOUT.data}/pg_wal`;
/** A primary on its second timeline. Its slot is at segment 5, and it writes segment 8. */
const PSQL = `#!/bin/sh
case $5 in
  *pg_is_in_recovery*) echo f f 5 ;;
  *system_identifier*) echo 77 00000002 8 1700000000000 abc ;;
  *pg_switch_wal*) echo 8 ;;
  *slot_advance*"'${SLOT}'"*) echo "\${5##* }" > ../slot ;;
esac`;
/** Stores all files but those that contain "refused". */
const REPOSITORY = `#!/bin/sh
if [ "$1" = push ]; then shift; exec > /dev/null; else shift 2; fi
while [ $# -gt 0 ]; do
  if grep -q refused "$2"; then echo refused >&2; status=1; else echo "$1"; basename "$2" >> ../stored; fi
  shift 2
done
exit \${status:-0}`;
const HISTORY = '00000002.history';
const [FIFTH, SIXTH, SEVENTH, EIGHTH] = [segmentFile(1, 5), segmentFile(2, 6), segmentFile(2, 7), segmentFile(2, 8)];

const round = () => {
  const { stdout } = folder.run('bash', `: > stored; PSQL=psql REPOSITORY=repository NODE=node; sleep() { exit; }\n${SHIPPER_SCRIPT}`);
  return { stdout, stored: folder.read('stored')?.split('\n'), slot: Number(folder.read('slot')) / SEGMENT_BYTES, problem: folder.read('archiving/problem') };
};

beforeEach(() => {
  folder.write({ 'bin/psql': PSQL, 'bin/repository': REPOSITORY, 'archiving/started': '', [`${WAL}/${HISTORY}`]: '1\t0/6000100\tpromoted\n' });
  for (const file of [segmentFile(1, 4), FIFTH, segmentFile(1, 6), SIXTH, SEVENTH, EIGHTH]) folder.write({ [`${WAL}/${file}`]: '' });
});

it('ships the history, each segment from its own timeline, and then the mark', () => {
  expect(round()).toEqual({ stdout: '', stored: [HISTORY, FIFTH, SIXTH, SEVENTH, EIGHTH, 'mark'], slot: 9, problem: undefined });
});

it('keeps the slot before a segment that was not stored, sets no mark, and continues there', () => {
  folder.write({ [`${WAL}/${SIXTH}`]: 'refused' });
  expect(round()).toMatchObject({ stored: [HISTORY, FIFTH, SEVENTH], slot: 6, problem: 'refused' });
  folder.write({ [`${WAL}/${SIXTH}`]: '', 'bin/psql': PSQL.replace('f f 5', 'f f 6') });
  expect(round()).toMatchObject({ stored: [HISTORY, SIXTH, SEVENTH, EIGHTH, 'mark'], slot: 9, problem: undefined });
});

it('ships all that it has if it was promoted before it knew what is shipped', () => {
  folder.write({ [LAYOUT.upstreamConfig]: 'primary_conninfo' });
  expect(round().stored).toContain(segmentFile(1, 4));
});

it('names a missing segment, and ships those after it', () => {
  folder.run('sh', 'rm "$1"', `${WAL}/${SIXTH}`);
  expect(round()).toMatchObject({ stdout: expect.stringContaining(`lacks ${SIXTH}`), stored: [HISTORY, FIFTH, SEVENTH, EIGHTH, 'mark'] });
});
