import { expect, it } from '@jest/globals';
import { Offers } from '../catalogue/offers.js';
import { scopeOfBackup } from './supply-scope.js';

it('judges the hosts of a clone by the running primary, which may be newer than the last backup', () => {
  const cluster = { engine: 'redis', version: '8', nodes: [{ id: 'n1', role: 'primary', status: 'active' }] };
  const backups = { backups: [{ id: 'b', shape: { version: '8', mode: 'single' }, parts: [{ dataBytes: 1, serverVersion: '8.0.2' }] }] };
  const originOf = (source) => scopeOfBackup({ cluster, backups }, { source }).loads?.from;
  expect(originOf({ backupId: 'b' })).toEqual({ versions: ['8.0.2'] });
  expect(originOf({ backupId: 'b', isPresent: true })).toEqual({ machineIds: ['n1'] });
  expect(originOf({ backupId: '', isPresent: true })).toEqual({ machineIds: ['n1'] });
});

it('asks the hosts of an empty cluster for their releases', async () => {
  const offers = new Offers({ ssh: async () => ['8'] }, { ssh: async (_, scope) => scope });
  const { machines } = await offers.offerFor({ provider: 'ssh', engine: 'redis', version: '8', mode: 'primary-replica' });
  expect(machines).toMatchObject({ loads: { software: 'redis', version: '8', from: { isEmpty: true } } });
});
