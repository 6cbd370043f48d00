// The scripts that copy, replace and start a data directory.
import { expect, it } from '@jest/globals';
import { readScript } from '@holdfast/infra/scripts';
import { ScriptFolder } from '../../kit/script-folder.test-support.js';
import { OVERLAY } from '../extensions/overlay-script.js';
import { LAYOUT } from '../layout.js';
import { STARTER_SCRIPT } from '../server.js';

const folder = new ScriptFolder();
const { data: DATA } = LAYOUT;
const run = (file: string, ...values: string[]) => folder.run('sh', readScript(import.meta.url, file), ...values);

it('a copy begins in an empty place, and is not repeated once it has a result', () => {
  folder.write({ 'copy/left-over': '', 'bin/sleep': '' });
  for (const rows of ['first', 'second']) run('copy-once.sh', 'result', `${folder.path}/copy`, 'sh', '-c', `mkdir copy && echo ${rows} > copy/table; exit 3`);
  expect([folder.read('result'), folder.read('copy/table')]).toEqual(['3', 'first']);
});

it('a migration replaces the data only with a marked copy, and keeps the former data and its parameters', () => {
  folder.write({ [`${DATA}/table`]: 'own', [`${DATA}/${LAYOUT.initialConfig}`]: 'own', 'copy/table': 'copied' });
  folder.run('sh', 'mkdir "$1"', LAYOUT.replaced);
  expect(run('../migration/exchange-data.sh', 'copy', 'origin').status).toBe(1);
  expect(folder.read(`${DATA}/table`)).toBe('own');
  folder.write({ 'copy/origin': '' });
  expect(run('../migration/exchange-data.sh', 'copy', 'origin').status).toBe(0);
  const files = [`${DATA}/table`, `${DATA}/${LAYOUT.initialConfig}`, `${LAYOUT.replaced}/${DATA}/table`];
  expect(files.map((file) => folder.read(file))).toEqual(['copied', 'own', 'own']);
});

/** With the arguments that the service of every release has. Returns the server's options. */
const start = (state = 'shut down') => {
  folder.write({
    [LAYOUT.sharedConfig]: "max_connections = '100'\nmax_prepared_transactions = '0'\nmax_wal_senders = '10'\n",
    'bin/pg_controldata': `printf '%s\n' 'Database cluster state: ${state}' 'max_connections setting: 200' 'max_prepared_xacts setting: 5' 'max_wal_senders setting: 8'`,
  });
  return folder.run('sh', STARTER_SCRIPT, 'pg_controldata', `${folder.path}/.`, 'echo').stdout.split(/-c|\s/).filter(Boolean).sort();
};

it('a primary starts with lowered limits, unless a crash may have left prepared transactions', () => {
  expect([start(), start('in production')]).toEqual([[], ['max_prepared_transactions=5']]);
});

it('a standby starts with the limits of its WAL, and once with those of its upstream', () => {
  folder.write({ [`${DATA}/standby.signal`]: '', [LAYOUT.upstreamLimits]: 'max_connections setting: 300\n' });
  for (const limit of [300, 200]) expect(start()).toEqual([`max_connections=${limit}`, 'max_prepared_transactions=5']);
});

it('a start enables data that pg_upgrade has disabled, but only during an upgrade by Holdfast', () => {
  folder.write({ [`${DATA}/global/pg_control.old`]: 'old' });
  start();
  expect(folder.read(`${DATA}/global/pg_control`)).toBeUndefined();
  folder.write({ [`${LAYOUT.pgUpgrade}/output`]: '' });
  start();
  expect(folder.read(`${DATA}/global/pg_control`)).toBe('old');
});

it('a server is started by the script of its extensions, and that is noted', () => {
  folder.write({ [OVERLAY.script]: 'echo "$1"' });
  expect([start(), folder.read(OVERLAY.started)]).toEqual([['run'], '']);
});
