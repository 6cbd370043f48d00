import { expect, it } from '@jest/globals';
import type { RecordedFact } from '../kernel/fact.js';
import { CLOUD_ACCOUNTS_FOLD, cloudAccountData, cloudAccountsStream, decideCloudAccount, type CloudAccount, type CloudAccountEvent } from './accounts.js';

const MAIN = { id: 'a1', name: 'main', project: 'shop', provider: 'hetzner' };
const OTHER = { ...MAIN, id: 'a2', name: 'other' };
const data = cloudAccountData(MAIN);
const added = (account: typeof MAIN): CloudAccountEvent => ({
  type: 'CloudAccountAdded',
  data: { ...cloudAccountData(account), credentialsReference: 'first' },
});
const ROTATED: CloudAccountEvent = { type: 'CloudAccountRotated', data: { ...data, credentialsReference: 'second' } };
const REMOVED: CloudAccountEvent = { type: 'CloudAccountRemoved', data };
const RELEASED: CloudAccountEvent = { type: 'CloudResourceReleased', data: { ...data, resource: { kind: 'key', id: '1', region: 'fsn1', name: 'key' } } };

const after = (...events: CloudAccountEvent[]): readonly CloudAccount[] =>
  events.reduce(
    (state, event, at) => CLOUD_ACCOUNTS_FOLD.evolve(state, { ...event, at: `time ${at}` } as unknown as RecordedFact),
    CLOUD_ACCOUNTS_FOLD.initial,
  );

it('a rotation changes the credentials of only its account', () => {
  expect(after(added(MAIN), added(OTHER), ROTATED, RELEASED)).toEqual([
    { ...MAIN, credentialsReference: 'second', createdAt: 'time 0', rotatedAt: 'time 2' },
    { ...OTHER, credentialsReference: 'first', createdAt: 'time 1' },
  ]);
});

it('a name is taken in its project’s stream until its account is removed', () => {
  const again = added({ ...MAIN, id: 'a3' });
  expect(cloudAccountsStream('shop')).toBe('accounts-shop');
  expect(decideCloudAccount(after(added(MAIN)), again)).toMatchObject({ refusal: { code: 'name-in-use' } });
  expect(decideCloudAccount(after(added(MAIN), added(OTHER), REMOVED), again)).toEqual({ accepted: true, events: [again] });
});

it.each([ROTATED, REMOVED, RELEASED])('$type needs that very account, not one of its name', (event) => {
  expect(decideCloudAccount([MAIN], event).accepted).toBe(true);
  expect(decideCloudAccount([{ ...MAIN, id: 'a3' }], event)).toMatchObject({ refusal: { code: 'unknown-account' } });
});
