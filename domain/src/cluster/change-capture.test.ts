import { missingCaptureObjects, NO_CAPTURE_OBJECTS, type CaptureObjects } from './change-capture.js';
import type { ClusterEvent } from './cluster.events.js';
import { acceptedOperation, CLUSTER_ID, clusterFor, existing, servingCluster } from './cluster.test-support.js';
import { loginOf, loginsToRetire } from './logins.js';
import { decideRecord } from './record.decide.js';

const about = { clusterId: CLUSTER_ID };
const objectsOf = (database: string, slot: string, plugin = 'pgoutput'): CaptureObjects => ({
  publications: [{ database, name: 'changes' }],
  slots: [{ database, name: slot, plugin }],
});
const enabled = (objects: CaptureObjects, reference = 'first'): ClusterEvent => ({ type: 'ChangeCaptureEnabled', data: { ...about, reference, ...objects } });
const rotated = (login: 'cdc' | 'application'): ClusterEvent => ({
  type: 'CredentialsRotated',
  data: { ...about, login, user: 'other', reference: 'rotated', formerValidUntil: '2027-01-01T00:00:00.000Z' },
});
const DISABLED: ClusterEvent = { type: 'ChangeCaptureDisabled', data: about };
const dropped = (slot: string): ClusterEvent => ({ type: 'CaptureSlotDropped', data: { ...about, slot } });

describe('change data capture', () => {
  it('adds objects to earlier ones, lists none twice, and keeps the password', () => {
    const cluster = existing(
      ...servingCluster(),
      enabled(objectsOf('app', 'one')),
      enabled(objectsOf('shop', 'two'), 'second'),
      enabled(objectsOf('shop', 'two', 'wal2json'), 'third'),
    );
    expect(cluster.changeCapture).toEqual({
      publications: ['app', 'shop'].map((database) => ({ database, name: 'changes' })),
      slots: [...objectsOf('app', 'one').slots, ...objectsOf('shop', 'two', 'wal2json').slots],
    });
    expect(loginOf(cluster, 'cdc')).toEqual({ user: 'holdfast_cdc', reference: 'first' });
  });

  it('forgets a slot that was dropped', () => {
    expect(existing(...servingCluster(), enabled(objectsOf('app', 'one')), dropped('one')).changeCapture?.slots).toEqual([]);
    expect(existing(...servingCluster(), dropped('one'))).toEqual(existing(...servingCluster()));
  });

  it('has a login that is retired like the others', () => {
    expect(loginsToRetire(existing(...servingCluster(), enabled(NO_CAPTURE_OBJECTS), rotated('cdc')), new Date('2028-01-01'))).toEqual(['cdc']);
  });

  it('leaves nothing when it is disabled, and gets another password afterwards', () => {
    const used = [enabled(objectsOf('app', 'one')), rotated('cdc'), DISABLED];
    expect(existing(...servingCluster(), ...used)).toEqual(existing(...servingCluster()));
    expect(existing(...servingCluster(), rotated('application'), ...used)).toEqual(existing(...servingCluster(), rotated('application')));
    expect(loginOf(existing(...servingCluster(), ...used, enabled(NO_CAPTURE_OBJECTS, 'second')), 'cdc').reference).toBe('second');
  });

  it('ends with a restore in place', () => {
    const swapped = clusterFor('accept-restore');
    expect(existing(...swapped.slice(0, -1), enabled(objectsOf('app', 'one')), ...swapped.slice(-1))).toEqual(existing(...swapped));
  });

  it('is recorded as disabled once', () => {
    const history = [...servingCluster(), enabled(NO_CAPTURE_OBJECTS), acceptedOperation('op', 'disable-cdc')];
    expect(decideRecord(existing(...history), 'op', DISABLED)).toMatchObject({ events: [DISABLED] });
    expect(decideRecord(existing(...history, DISABLED), 'op', DISABLED)).toMatchObject({ events: [] });
  });

  it('tells publications apart by their database, and slots by their name alone', () => {
    expect(missingCaptureObjects(objectsOf('app', 'one'), objectsOf('shop', 'one'))).toEqual({ ...objectsOf('app', 'one'), slots: [] });
  });
});
