import { decideRecordRotation, isTwinOf, jumpsThrough, KeysNotReplaced } from './host-rotation.js';
import { decidePinHostKey } from './host.decide.js';
import { ABSENT_HOST, foldHost, type HostEvent, type HostRotationEvent, type RegisteredHost } from './host.state.js';
import { given, HOST_ID as hostId, pinned, registered } from './host.test-support.js';

const announced: HostRotationEvent = { type: 'HostKeyAnnounced', data: { hostId, fingerprint: 'SHA256:next' } };
const host = foldHost([registered, pinned()]) as RegisteredHost;

it('accepts an announced host key beside the pinned one, until it is pinned', () => {
  for (const shown of ['SHA256:first', 'SHA256:next']) {
    given(registered, pinned(), announced)
      .when((now) => decidePinHostKey(now, shown))
      .thenAccepted();
  }
  given(registered, pinned(), announced)
    .when((now) => decidePinHostKey(now, 'SHA256:next', 'SHA256:next'))
    .thenAccepted({ type: 'HostKeyPinned', data: { hostId, fingerprint: 'SHA256:next', replaced: 'SHA256:first' } });
  const after = foldHost([registered, pinned(), announced, pinned('SHA256:third')]);
  for (const shown of ['SHA256:first', 'SHA256:next']) expect(decidePinHostKey(after, shown)).toMatchObject({ refusal: { code: 'host-key-changed' } });
});

it('gives a jump host a secret of its own', () => {
  const jump = { address: 'bastion', port: 22, user: 'admin', keyReference: 'shared' };
  const behind = { ...registered, data: { ...registered.data, jump } } as HostEvent;
  expect(foldHost([behind, { type: 'HostKeyRotationBegun', data: { hostId, jumpKeyReference: 'own' } }])).toMatchObject({ jump: { keyReference: 'own' } });
  expect(foldHost([registered, pinned(), { type: 'HostKeyRotationBegun', data: { hostId } }])).toEqual(host);
});

it('records a rotation only for a registered host', () => {
  expect(decideRecordRotation(host, announced)).toMatchObject({ events: [announced] });
  expect(decideRecordRotation(ABSENT_HOST, announced)).toMatchObject({ refusal: { code: 'unknown-host' } });
  expect(new KeysNotReplaced('rotation-running', 'Wait.')).toMatchObject({ code: 'rotation-running', message: 'Wait.' });
});

it('tells one server under two addresses from a copy of its image, and finds a jump host by its key', () => {
  const at = (address: string, ...networks: string[]): RegisteredHost => ({ ...host, address, networks });
  expect(isTwinOf(at('a', '10.0.0.1/24'), at('b', '10.0.0.1/24'))).toBe(true);
  expect([isTwinOf(at('a', '10.0.0.1/24'), at('b', '10.0.0.2/24')), isTwinOf(host, at('b')), isTwinOf(host, { ...host, fingerprint: 'x' })]).not.toContain(
    true,
  );
  expect([jumpsThrough({ ...host, jumpFingerprint: 'SHA256:first' }, host), jumpsThrough(host, host)]).toEqual([true, false]);
});
