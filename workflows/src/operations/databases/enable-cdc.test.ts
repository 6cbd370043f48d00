import type { ClusterEvent, DeployClusterInput } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, requiredOf, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { operationNamed, planOperation, type PlanResult } from '../index.js';

const MARIADB = { engine: 'mariadb', version: '10.11' };
const ENABLED: ClusterEvent = { type: 'ChangeCaptureEnabled', data: { clusterId: CLUSTER_ID, reference: 'capture', publications: [], slots: [] } };

const planOn = (history: readonly ClusterEvent[], kind: string, input: object = {}): PlanResult =>
  planOperation(
    existing(...history),
    { kind, input: { confirm: 'orders', ...input } },
    { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: ['18'] } },
  );
const enable = (input: object, shape: Partial<DeployClusterInput> = {}): PlanResult => planOn(servingCluster(shape), 'enable-cdc', input);
const refused = (code: string, detail = ''): object => ({ planned: false, refusal: { code, detail: expect.stringContaining(detail) } });

describe('enabling change data capture', () => {
  it.each<[string, object, Partial<DeployClusterInput>, object]>([
    ['an engine without it', {}, { engine: 'valkey', version: '9' }, refused('no-cdc', 'valkey')],
    ['a group', {}, { ...MARIADB, mode: 'multi-primary' }, refused('no-cdc', 'group')],
    ['a slot where there is a binary log', { slots: ['one'] }, MARIADB, refused('no-slots', 'binary log')],
    ['a name that needs quotes', { slots: ['My-slot'] }, {}, refused('invalid-name', 'My-slot')],
    ['a path as a plugin', { slots: ['one'], plugin: '../other' }, {}, refused('invalid-name', '../other')],
    ['a database without objects', { database: 'shop' }, {}, refused('unused-field', 'database')],
    ['a plugin without slots', { publications: ['one'], plugin: 'wal2json' }, {}, refused('unused-field', 'plugin')],
    ['too many objects', { slots: Array.from({ length: 101 }, (_, at) => `slot_${at}`) }, {}, refused('too-many-objects')],
  ])('is refused for %s', (_, input, shape, refusal) => expect(enable(input, shape)).toMatchObject(refusal));

  it('names each object once, with its database and plugin', () => {
    const title = 'Create the login holdfast_cdc, and create in the database shop: the publication all_rows, the slot one (pgoutput).';
    expect(enable({ publications: ['all_rows'], slots: ['one', 'one'], database: 'shop' })).toMatchObject({ plan: { steps: [{}, { title }, {}] } });
  });

  it('warns of what holds for the engine', () => {
    expect(enable({}, MARIADB)).toMatchObject({ plan: { warnings: expect.arrayContaining([expect.stringContaining('GTID')]) } });
  });

  it.each([
    [{ slots: ['one'] }, 'earlier slot of that name'],
    [{ publications: ['one'] }, 'UPDATE and DELETE'],
  ])('warns of what %j does to clients', (input, warning) => {
    expect([input, {}].map((each) => JSON.stringify(enable(each)).includes(warning))).toEqual([true, false]);
  });

  it('updates the login of a cluster that has it', () => {
    expect(planOn([...servingCluster(), ENABLED], 'enable-cdc')).toMatchObject({ plan: { steps: [{}, { title: 'Update the login holdfast_cdc.' }, {}] } });
  });
});

describe('while change data capture is off', () => {
  it.each([
    ['disable-cdc', {}],
    ['drop-cdc-slot', { slot: 'one' }],
    ['rotate-credentials', { login: 'cdc' }],
    ['rotate-credentials', { login: 'cdc', graceMs: 0 }],
  ])('%s %j is refused', (kind, input) => expect(planOn(servingCluster(), kind, input)).toMatchObject(refused('cdc-off')));
});

describe('while change data capture is on', () => {
  it('its password is rotated, by those who may see it', () => {
    expect(planOn([...servingCluster(), ENABLED], 'rotate-credentials', { login: 'cdc' })).toMatchObject({ planned: true });
    expect(operationNamed('rotate-credentials').furtherPermission?.({ login: 'cdc' })).toBe('credentials.administrator');
  });

  it('no migration starts', () => expect(planOn([...clusterFor('start-migration'), ENABLED], 'start-migration')).toMatchObject(refused('cdc-on')));

  it('a restore in place says that it ends it', () => {
    const result = planOn([...servingCluster(), ENABLED], 'restore-in-place', requiredOf(operationNamed('restore-in-place').input));
    expect(result).toMatchObject({ plan: { warnings: expect.arrayContaining([expect.stringContaining('capture is turned off')]) } });
  });
});
