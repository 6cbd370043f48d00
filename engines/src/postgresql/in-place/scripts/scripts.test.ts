import { expect, it } from '@jest/globals';
import { readScript } from '@holdfast/infra/scripts';
import { ScriptFolder } from '../../../kit/script-folder.test-support.js';
import { LAYOUT } from '../../layout.js';

const folder = new ScriptFolder();
const { data: DATA, pgUpgrade: WORK, initialConfig } = LAYOUT;
const CONTROL = `${DATA}/global/pg_control`;
const run = (shell: 'sh' | 'bash', file: string, ...values: string[]) => folder.run(shell, readScript(import.meta.url, file), ...values);

const convert = (exitCode: number) => {
  folder.write({
    [CONTROL]: 'old',
    [`${DATA}/${initialConfig}`]: 'own defaults',
    [`${WORK}/empty/${initialConfig}`]: 'new defaults',
    [`${WORK}/new/pg_upgrade`]: `#!/bin/sh\nmv ../${CONTROL} ../${CONTROL}.old; echo Linking ok; echo The reason; exit ${exitCode}`,
  });
  return run('bash', 'pg-upgrade.sh', 'convert');
};

it('converts with the defaults of the old data, which stays usable', () => {
  expect(convert(0).status).toBe(0);
  expect([`${WORK}/converted`, `${WORK}/data/${initialConfig}`, CONTROL].map((file) => folder.read(file))).toEqual(['', 'own defaults', 'old']);
});

it('leaves nothing to commit when pg_upgrade fails, even after an earlier success', () => {
  convert(0);
  expect(convert(1)).toMatchObject({ status: 1, stdout: 'The reason\n' });
  expect([folder.read(`${WORK}/converted`), folder.read(CONTROL)]).toEqual([undefined, 'old']);
});

it.each([
  ['before the first', DATA, `${WORK}/data`],
  ['after the first', `${WORK}/former`, `${WORK}/data`],
  ['after the second', `${WORK}/former`, DATA],
])('completes a commit that was interrupted %s rename', (_, old, converted) => {
  folder.write({ [`${old}/PG_VERSION`]: '15', [`${converted}/PG_VERSION`]: '18' });
  expect(run('sh', 'commit.sh').status).toBe(0);
  expect([folder.read(`${DATA}/PG_VERSION`), folder.read(`${WORK}/former/PG_VERSION`)]).toEqual(['18', '15']);
});

it.each([
  [0, 'old'],
  [1, undefined],
])('enables the old data only once the server on its linked files has stopped: pg_ctl gives %i', (exitCode, control) => {
  folder.write({ [`${CONTROL}.old`]: 'old', [`${WORK}/data/postmaster.pid`]: '', [`${WORK}/old/pg_ctl`]: `exit ${exitCode}` });
  expect(run('sh', 'stop-servers.sh', `${WORK}/data`, DATA).status).toBe(exitCode);
  expect(folder.read(CONTROL)).toBe(control);
});

it('leaves column versions out of a dump, unless stored values have them', () => {
  const alter = 'ALTER TABLE t ALTER COLUMN c';
  folder.write({ 'bin/pg_dump': readScript(import.meta.url, 'dump.sh'), 'bin/pg_dump.plain': `echo '${alter} SET (pg_attver=12);' > dump`, 'bin/psql': '' });
  const dump = () => folder.run('sh', 'pg_dump "$1" stamped: --file=dump app', readScript(import.meta.url, '../../migration/without-column-versions.pl'));
  expect([dump().status, folder.read('dump')]).toEqual([0, `${alter} RESET (pg_attver) ;`]);
  folder.write({ 'bin/psql': 'echo app.t.c' });
  expect(dump()).toMatchObject({ status: 1, stdout: 'error: stamped: app.t.c\n' });
});
