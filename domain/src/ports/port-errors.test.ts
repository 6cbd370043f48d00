import {
  auditStream,
  clusterStream,
  CommandFailed,
  ControlPlaneSuperseded,
  DuplicateFact,
  EventStoreUnavailable,
  LeaseHeld,
  LeaseNotGranted,
  MachineExists,
  MachineGone,
  MachineUnreachable,
  MigrationRefused,
  NotificationRefused,
  POSITION_START,
  PortTaken,
  PositionLost,
  requireOrderedBy,
  requireWorkerHost,
  peerAddressOf,
  sameAddresses,
  SecretNotFound,
  SoftwareNotAvailable,
  StaleFencingToken,
  UpdateFailed,
  WrongWorkerHost,
  VersionConflict,
  WorkerStopping,
} from '../index.js';

describe('errors of the ports say what happened, as a sentence', () => {
  it.each<[Error, string, string]>([
    [new VersionConflict('cluster-c-1', 3), 'VersionConflict', 'Stream cluster-c-1 is not at version 3.'],
    [new ControlPlaneSuperseded('m-1', 9, 3, 1), 'ControlPlaneSuperseded', 'Machine m-1 was taken over by a recovered control plane (epoch 1). Stop this one with ./holdfast down, and see docs/how-to/recover-from-a-disaster.md.'],
    [new MigrationRefused('A table has no key.'), 'MigrationRefused', 'A table has no key.'],
    [new UpdateFailed('dpkg has failed.'), 'UpdateFailed', 'dpkg has failed.'],
    [new NotificationRefused('It is too long.'), 'NotificationRefused', 'It is too long.'],
    [new DuplicateFact('cluster-c-1'), 'DuplicateFact', 'An event for stream cluster-c-1 has an id that is stored elsewhere.'],
    [new PositionLost('0a-0b'), 'PositionLost', 'The event store was restored to a state before position 0a-0b.'],
    [new EventStoreUnavailable('It is away.'), 'EventStoreUnavailable', 'It is away.'],
    [new LeaseNotGranted('No answer.'), 'LeaseNotGranted', 'No answer.'],
    [new LeaseHeld('It still asks.'), 'LeaseHeld', 'It still asks.'],
    [new SecretNotFound('cluster/c-1/superuser'), 'SecretNotFound', 'There is no secret cluster/c-1/superuser.'],
    [new CommandFailed('c-1-n1', ['initdb', '-D', 'data'], 1, 'No space.'), 'CommandFailed', 'On c-1-n1: initdb -D data ended with 1. No space.'],
    [new CommandFailed('c-1-n1', ['sh', '-c', 'set -e\ninitdb'], 'timeout', ''), 'CommandFailed', 'On c-1-n1: sh -c [script] ended with timeout.'],
    [new SoftwareNotAvailable('postgresql', '14', ['18', '15']), 'SoftwareNotAvailable', 'postgresql 14 is not available on this machine. Available: 18, 15.'],
    [new StaleFencingToken('n1', 5, 7), 'StaleFencingToken', 'Machine n1 refuses fencing token 5: it has seen 7, so a newer operation has taken over. Retrying will not help.'],
    [new SoftwareNotAvailable('postgresql', '14', []), 'SoftwareNotAvailable', 'postgresql 14 is not available on this machine. Available: none.'],
    [new MachineUnreachable('It is gone.'), 'MachineUnreachable', 'It is gone.'],
    [new MachineGone('It was removed.'), 'MachineGone', 'It was removed.'],
    [new PortTaken('127.0.0.2', 5432, 'postgres (7)'), 'PortTaken', 'Port 5432 of 127.0.0.2 is taken by postgres (7).'],
    [new WorkerStopping(), 'WorkerStopping', 'This worker is stopping; another one will continue the operation.'],
  ])('%s', (error, name, message) => {
    expect(error).toBeInstanceOf(Error);
    expect([error.name, error.message]).toEqual([name, message]);
  });
  it('a machine is given only to the operation that ordered it, where that is known', () => {
    expect(() => requireOrderedBy('n1', 'op-1', 'op-2')).toThrow(MachineExists);
    for (const [orderedBy, operationId] of [['op-1', 'op-1'], [undefined, 'op-1'], ['op-1', undefined]]) expect(() => requireOrderedBy('n1', orderedBy, operationId)).not.toThrow();
  });
  it('machines of a computer are only looked for there, where it is known', () => {
    expect(() => requireWorkerHost({ name: 'local', workerHost: 'b' }, 'a')).toThrow(WrongWorkerHost);
    for (const [provider, wanted] of [[{ name: 'local', workerHost: 'a' }, 'a'], [{ name: 'ssh' }, 'a'], [{ name: 'local', workerHost: 'a' }, undefined]] as const) {
      expect(() => requireWorkerHost(provider, wanted)).not.toThrow();
    }
  });
  it('peers use the private address, where there is one', () => {
    const addresses = { bind: '10.0.0.3', peers: '10.0.0.3', clients: '203.0.113.3' };
    expect([{ address: addresses.clients, addresses }, { address: '127.1.0.1' }, {}].map(peerAddressOf)).toEqual(['10.0.0.3', '127.1.0.1', '']);
  });

  it('most machines have one address for everybody', () => {
    expect(sameAddresses('127.1.0.1')).toEqual({ bind: '127.1.0.1', peers: '127.1.0.1', clients: '127.1.0.1' });
  });
  it('starts before every position', () => {
    expect(POSITION_START < '0').toBe(true);
    expect(clusterStream('c-1')).toBe('cluster-c-1');
  });
});

it('each project has a stream of its own for its audit', () => expect(auditStream('shop')).toBe('audit-shop'));

it('shows a failed program by its first comment, so that its text is not taken for the cause', () => {
  const program = '#!/bin/sh\n# sh copy.sh FILE\n# Fails with: No space left on device\ncp "$1" .\n';
  expect(new CommandFailed('m', ['sh', '-c', program, 'sh', 'a'], 1, 'Denied.').message).toBe('On m: sh -c [sh copy.sh FILE] sh a ended with 1. Denied.');
});
