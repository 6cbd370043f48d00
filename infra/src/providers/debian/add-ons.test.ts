import { spawnSync } from 'node:child_process';
import { describe, expect, it } from '@jest/globals';
import type { AddOn, PackageRecipe } from '@holdfast/domain';
import { addOnRecipe, forbiddenBeside, wouldChangeServer } from './add-ons.js';

const SERVER: PackageRecipe = {
  ...{ software: 'server', packagings: [{ leading: 'server-#', companions: [] }], addOns: ['server-#-*', 'server-perl-#'] },
  ...{ versionParts: 1, programs: { in: '/usr/lib/server/#' }, units: [] },
};
const addOn = (leading: string, ...companions: string[]): AddOn => ({ of: 'server', to: '/usr/lib/server/15', apt: [{ leading, companions }] });

describe('an add-on', () => {
  it.each(['server-#-partman', 'server-#-pg-stat-kcache', 'server-perl-#'])('can be %s', (name) => {
    expect(addOnRecipe([SERVER], 'extra', '15', addOn(name)).recipe).toMatchObject({ software: 'extra', packagings: [{ leading: name }] });
  });

  // apt reads a last hyphen as a removal, and the other signs as patterns, versions and releases.
  it.each(['sudo', 'server-#', 'server-17-partman', 'server-#-a-', 'server-#-a sudo', 'server-#-.*', 'server-#-a=1', 'server-#-a/sid', 'server-#-a\nsudo'])(
    'cannot be %j',
    (name) => {
      for (const wanted of [addOn(name), addOn('server-#-a', name)]) {
        expect(() => addOnRecipe([SERVER], 'extra', '15', wanted)).toThrow('is no package for server 15');
      }
    },
  );

  it.each([
    ['Inst server-15-partman (4.7 Debian [amd64])', true, undefined],
    ['Inst libpq5 [15.1] (15.2 Debian [amd64])', true, undefined],
    ['Inst server-15 [15.1] (15.2 Debian [amd64])', false, undefined],
    ['Inst server-15 [15.1] (15.2 Debian [amd64])', true, 'would upgrade the running server, server-15'],
    ['Inst server-17 (17.2 Debian [amd64])', false, 'would install server-17'],
    ['Remv server-15 [15.1]', false, 'would remove server-15'],
  ])('for which apt plans %s, beside a running server (%s): %s', (line, isRunning, refusal) => {
    const forbidden = forbiddenBeside(SERVER, '15', { ...addOn('server-#-a'), ...(isRunning && { isBesideRunning: true }) });
    const { stdout } = spawnSync('grep', ['-P', forbidden], { input: `${line}\n`, encoding: 'utf8' });
    const found = stdout === '' ? undefined : wouldChangeServer('server-15-a', '15', stdout.trim()).why;
    expect(found).toEqual(refusal && expect.stringContaining(refusal));
  });
});
