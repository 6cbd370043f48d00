import { expect, it, jest } from '@jest/globals';
import { ALWAYS_KEPT, clusterToPlan, importedBelongings, needsCertificates, NO_BACKUPS, savedBelongingsOf, secretPrefix } from '@holdfast/domain';
import type { Backup, ClusterEvent, DeployClusterInput, ExistingCluster } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { CLUSTER_ID, clusterFor, existing, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { exportCluster } from '../../comparison/index.js';
import { givenOf, operationNamed, readRunbook } from '../../index.js';

const [BEFORE, NOW, LATER] = ['2027-01-01T00:00:00.000Z', new Date('2027-01-02T00:00:00Z'), '2027-01-03T00:00:00.000Z'];
const event = (type: string, data: object = {}) => ({ type, data: { clusterId: CLUSTER_ID, ...data } }) as ClusterEvent;
const user = (name: string, action = 'create user') => event('SqlObjectChanged', { action, name });
const rotated = (login: string, name: string, formerValidUntil: string) =>
  event('CredentialsRotated', { login, user: `${name}_alt`, reference: 'new', former: { user: name, reference: 'old' }, formerValidUntil });

const WINDOW = { day: 'sunday', time: '03:00', timeZone: 'UTC', lengthMs: 3_600_000, autoUpdate: 'off' };
const CAPTURE = { publications: [{ database: 'app', name: 'changes' }], slots: [{ database: 'app', name: 'consumer', plugin: 'pgoutput' }] };
const FURNISHED = [
  ...servingCluster({ extensions: ['pg_cron'] }),
  event('SettingsChanged', { failoversPerHour: 9, terminationProtection: true, diskLimitBytes: 2 ** 40 }),
  event('MaintenanceWindowSet', { window: WINDOW }),
  event('MaintenanceBegan', { subjectId: CLUSTER_ID, until: LATER }),
  event('OperationScheduled', { order: { id: 'soon', kind: 'update-cluster', origin: 'auto-update' } }),
  event('PoolOpened', { port: 6432, mode: 'session' }),
  event('ChangeCaptureEnabled', { reference: 'capture', ...CAPTURE }),
  event('ParametersChanged', { parameters: { work_mem: '8MB' } }),
  ...[rotated('application', 'app', LATER), rotated('administrator', 'admin', BEFORE)],
  ...[user('clerk'), user('gone'), user('gone', 'drop user'), user('ledger', 'create database')],
];
const DELETED = event('ClusterDeleted');

const plan = (kind: string, cluster: ExistingCluster, imported: object = {}, details = {}, asked = {}) => {
  const { version, mode } = cluster;
  const parts = [{ objects: [], consistentAt: BEFORE, details }];
  const backup = { id: 'b-1', origin: 'last', shape: { version, mode, nodes: 3, supportLevel: 1 }, parts } as unknown as Backup;
  const operation = operationNamed(kind);
  const subject = { cluster, backups: { ...NO_BACKUPS, backups: [backup], ...imported }, reading: {}, now: NOW };
  const { input } = operation.withBackups!({ name: 'copy', ...asked }, subject) as { input: DeployClusterInput };
  const made = clusterToPlan(cluster, { kind, input }, { clusterId: 'cl-new', generation: 1, offer: { engineVersions: [] } });
  const { steps, summary } = readRunbook(operation, givenOf(operation, made, input));
  return { ...input.source, made, steps: steps.map(({ planned }) => planned.name), text: summary.warnings!.join('\n') };
};

it.each(['restore-backup', 'clone-cluster'])('%s keeps the pool, the window and the settings, and names what it leaves', (kind) => {
  const { inherited, withoutJobs, made, steps, text } = plan(kind, existing(...FURNISHED));
  expect(inherited).toEqual({ settings: { failoversPerHour: 9 }, window: WINDOW, pool: { mode: 'session' } });
  expect([withoutJobs, made.logins]).toEqual([true, undefined]);
  expect(steps).toEqual(expect.arrayContaining(['adopt-accounts', 'open-pool', 'inherit-settings']));
  for (const named of [/clerk\. .*reset-password copy/, /capture is turned off/, /protection/, /are paused/, /scheduled/, /maintenance mode/, /do not grow/]) {
    expect(text).toMatch(named);
  }
});

it.each([
  [{}, ['switchover', 'failover', 'restore'], undefined],
  [{ nodes: 2 }, ['switchover', 'restore'], 'failover'],
  [{ nodes: 1 }, ['restore'], 'switchover, failover'],
  [{ noBackups: true }, ['switchover', 'failover'], 'restore'],
])('a copy with %j gets only the recurring drills that it can run', (asked, drills, left) => {
  const window = { ...WINDOW, drills: ['switchover', 'failover', 'restore'], drillWeeks: 2 };
  const source = existing(...servingCluster({ replication: 'sync' }), event('MaintenanceWindowSet', { window }));
  for (const kind of ['restore-backup', 'clone-cluster']) {
    const { inherited, text } = plan(kind, source, {}, {}, asked);
    expect([inherited!.window, /drills, so they are left out: (.*)\./.exec(text)?.[1]]).toEqual([{ ...window, drills }, left]);
  }
});

it('a plan names nothing that the source does not have', () => {
  const { text, withoutJobs } = plan('clone-cluster', existing(...servingCluster()));
  expect(text).not.toMatch(/capture|protection|paused|maintenance|These users/);
  expect(withoutJobs).toBeUndefined();
});

it('a plan counts the users that it has no room for', () => {
  const users = Array.from({ length: 22 }, (_, at) => user(`u${at}`));
  expect(plan('clone-cluster', existing(...servingCluster(), ...users)).text).toContain('u19 and 2 more');
});

it('an undeleted cluster has its logins, a former one until its grace period ends, its capture and its jobs', () => {
  const { made, inherited, withoutJobs, text } = plan('undelete-cluster', existing(...FURNISHED, DELETED));
  const reference = expect.stringContaining(secretPrefix('cl-new'));
  expect(made.logins).toEqual({
    application: { user: 'app_alt', reference, former: { user: 'app', reference }, formerValidUntil: LATER },
    administrator: { user: 'admin_alt', reference },
    cdc: { user: 'holdfast_cdc', reference },
  });
  expect([inherited?.changeCapture, withoutJobs]).toEqual([CAPTURE, undefined]);
  expect(text).toContain('slots again (consumer)');
});

it('an undeletion tells how to get the former address and name', () => {
  const chosen = event('EndpointChosen', { onNodes: { address: '10.0.0.9', dnsName: 'db.example.com' } });
  const { text } = plan('undelete-cluster', existing(...FURNISHED, event('CaptureSlotDropped', { slot: 'consumer' }), chosen, DELETED));
  expect(text).toContain('--address 10.0.0.9 --dns-name db.example.com');
  expect(text).not.toContain('slots again');
});

it('imported backups give what their manifest has saved, and the plan names what an older one lacks', () => {
  const saved = JSON.parse(JSON.stringify(savedBelongingsOf(existing(...FURNISHED))));
  const imported = (...events: ClusterEvent[]) => plan('undelete-cluster', existing(...servingCluster(), ...events, DELETED), { isImported: true });
  expect(imported(...importedBelongings(CLUSTER_ID, saved))).toMatchObject({
    inherited: { settings: { failoversPerHour: 9 }, window: WINDOW, pool: { mode: 'session' }, changeCapture: CAPTURE },
    parameters: { work_mem: '8MB' },
    text: expect.not.stringContaining('earlier release'),
  });
  expect(imported().text).toMatch(/earlier release[^]*lack the passwords/);
});

it('imported backups give no parameter that a user could not set', () => {
  const parameters = { work_mem: '8MB', fsync: 'off', max_connections: 'many', 'my.two\nlines': 'on', ssl: null };
  const cluster = existing(...servingCluster(), ...importedBelongings(CLUSTER_ID, { parameters }), DELETED);
  const planned = plan('restore-backup', cluster, { isImported: true });
  expect(planned.parameters).toEqual({ work_mem: '8MB' });
  expect(planned.text).toContain('left out: "fsync", "max_connections", "my.two\\nlines".');
});

it('a plan names what an engine’s older backups lack', () => {
  const savedSince = { detail: 'hasSettings', says: 'It lacks settings.' };
  const replaced = jest.replaceProperty(specOf('postgresql').traits.contents, 'settings', { ...ALWAYS_KEPT, savedSince });
  const texts = [{}, { hasSettings: 'yes' }].map((details) => plan('restore-in-place', existing(...FURNISHED), {}, details).text);
  replaced.restore();
  expect(texts.map((text) => text.includes(savedSince.says))).toEqual([true, false]);
});

it('a password that restored servers refuse counts again after a revert or a reset', () => {
  const checked = (refused: string[], adopted?: string[]) => event('UserPasswordsChecked', { refused, adopted });
  const refusals = (...events: ClusterEvent[]) => existing(...servingCluster(), checked([], ['a']), ...events).userPasswords?.map(({ isRefused }) => isRefused);
  expect(refusals(checked(['a']))).toEqual([true]);
  for (const cure of [checked([]), user('a', 'reset password')]) expect(refusals(checked(['a']), cure)).toEqual([undefined]);
});

it('an export has the capture, and notes what it leaves out', () => {
  const { document, notes } = exportCluster({ cluster: existing(...FURNISHED), backups: NO_BACKUPS }, {});
  expect(document['cdc']).toEqual(CAPTURE);
  expect(notes.join()).toMatch(/Scheduled.*Maintenance.*jobs/);
});

it('the standby nodes of a live upgrade get new certificates when theirs are old', () => {
  const upgraded = existing(...clusterFor('roll-back-upgrade'));
  const certificate = { issuedAt: '2026-10-01T00:00:00Z', expiresAt: LATER, names: [], onlyEncrypted: true };
  const withOld = { ...upgraded.aside!, nodes: upgraded.aside!.nodes.map((node) => ({ ...node, certificate })) };
  const cluster = { ...upgraded, nodes: upgraded.nodes.map(({ certificate: _, ...node }) => node), aside: withOld };
  const renewal = operationNamed('renew-certificates');
  expect(needsCertificates(cluster, NOW)).toBe(true);
  expect(readRunbook(renewal, givenOf(renewal, cluster, {})).steps.map(({ planned }) => planned.name)).toContain('certify-standby');
});
