import { expect, it } from '@jest/globals';
import { authorityTroublesOf } from './authority-alerts.js';

it('reports only a CA without a name, apart from certificates that expire', () => {
  expect(authorityTroublesOf({ cluster: { name: 'shop' } })).toEqual([]);
  expect(authorityTroublesOf({ cluster: { name: 'shop' }, hasNamelessAuthority: true })).toMatchObject([{ rule: 'certificate', cause: 'authority' }]);
});

it('reports a CA that expires soon', () => {
  const subject = { cluster: { name: 'shop' }, authorityExpiresAt: '2027-02-01T00:00:00.000Z' };
  expect(authorityTroublesOf(subject)).toMatchObject([{ cause: 'authority-expiry', command: './holdfast clusters rotate-ca shop --plan-only' }]);
  const ofStandby = { ...subject, cluster: { name: 'west', standby: { sourceId: 'c-1', sourceName: 'shop' } } };
  expect(authorityTroublesOf(ofStandby)).toMatchObject([{ command: './holdfast clusters rotate-ca shop --plan-only' }]);
});
