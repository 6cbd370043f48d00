import { expect } from '@jest/globals';
import { rotationEnded } from '../../peers/rotation-ended.js';
import { subjectOf } from '../../peers/subjects.js';
import { capturesChanges, downtimeOf, hasReplicas, isOfPeers, isOnServers, isPostgresql, isSql, keepsCopies, type Chapter } from '../chapter.js';
import type { NamedChange } from '../differences.js';
import type { Life } from '../life.js';
import { NAME } from '../operator.js';
import { parameterOf, poolOf } from './beginning.js';

export const CAPTURE_ENDS: NamedChange = [/^publication\/app\/changes|^slot\/|holdfast_cdc|^cluster\/cdc$/, /capture|holdfast_cdc/i];

export const SETTINGS: readonly Chapter[] = [
  {
    name: 'users',
    operations: ['create-user', 'create-database', 'reset-user-password', 'drop-database', 'drop-user'],
    isIn: isSql,
    run: async (life) => {
      const { operator } = life;
      await life.compare(await operator.run('reset-user-password', { user: 'clerk' }), [/^login\/clerk$/, /password/]);
      await replaceLogin(life, 'clerk');
      await operator.run('create-user', { user: 'visitor' });
      const created = await operator.run('create-database', { database: 'visitors', owner: 'visitor' });
      const between = await life.compareCopy(NAME, created, [/visitor|^cluster\/(users|databases)$/, /visitor/]);
      expect(Object.keys(between)).toContainEqual(expect.stringMatching(/^database\/visitors/));
      const visitor = { user: 'visitor', database: 'visitors' };
      const { password } = await operator.send('GET', '/users/password?user=visitor');
      expect(await operator.send('GET', '/connection?user=visitor&database=visitors&password=true')).toMatchObject({ ...visitor, password });
      await operator.send('GET', '/users'); // Waits for the worker's background process, which may just have been killed.
      const answer = await operator.send('POST', '/statements', { ...visitor, statement: 'select current_user' });
      expect(answer).toMatchObject({ rows: [[expect.stringMatching(/^visitor/)]] });
      await operator.run('drop-database', { database: 'visitors' });
      await operator.run('drop-user', { user: 'visitor' });
    },
  },
  {
    name: 'parameters',
    operations: ['configure-cluster'],
    run: async (life) => {
      // PostgreSQL gets a parameter that needs restarts.
      const [{ name, value }, how] = isPostgresql(life.journey)
        ? [{ name: 'max_connections', value: '234' }, { switchover: true }]
        : [await parameterOf(life.journey), isOfPeers(life.journey) && { restart: true }];
      // The peers that restart quickly stand for all.
      if (!keepsCopies(life.journey)) await life.operator.run('configure-cluster', { unset: [name], ...how });
      const changed = String(Number(value) + 1);
      const operation = await life.operator.run('configure-cluster', { set: { [name]: changed }, ...how });
      await life.compare(operation, [new RegExp(`${name}$|^cluster/parameters$`), new RegExp(name)]);
      expect(Object.entries(life.inventory)).toContainEqual([expect.stringMatching(`^setting/.*${name}$`), expect.stringContaining(changed)]);
      expect((await life.operator.get('/parameters')).items).toContainEqual(expect.objectContaining({ name, value: changed, setTo: changed }));
    },
  },
  {
    name: 'extensions',
    operations: ['add-extensions'],
    isIn: isPostgresql,
    run: async (life) => {
      const [, name] = life.journey.extensions!;
      const operation = await life.operator.run('add-extensions', { extensions: [name] });
      await life.compare(operation, [new RegExp(`${name.replace('pg_', '')}|shared_preload_libraries|^cluster/extensions$`), new RegExp(name)]);
      expect((await life.operator.get('/extensions')).items).toContainEqual(expect.objectContaining({ name, status: 'added' }));
    },
  },
  {
    name: 'pool',
    operations: ['disable-pool', 'enable-pool'],
    isIn: isPostgresql,
    run: async (life) => {
      await life.compareCopy(NAME, await life.operator.run('disable-pool'), [/^cluster\/pool$/, /pool/]);
      expect((await life.operator.get('/credentials')).pooled).toBeUndefined();
      await life.operator.run('enable-pool', poolOf(life.journey));
    },
  },
  {
    name: 'capture',
    operations: ['enable-cdc', 'drop-cdc-slot', 'disable-cdc'],
    isIn: capturesChanges,
    run: async (life) => {
      if (isPostgresql(life.journey)) {
        await life.operator.run('enable-cdc', { slots: ['spare'] });
        await life.compare(await life.operator.run('drop-cdc-slot', { slot: 'spare' }));
      }
      await life.capture.stop();
      await life.compareCopy(NAME, await life.operator.run('disable-cdc'), CAPTURE_ENDS);
      expect(await life.operator.get('/cdc')).toMatchObject({ enabled: false });
      await life.capture.enable();
    },
  },
  { name: 'credentials', operations: ['rotate-credentials', 'retire-credentials'], run: (life) => rotate(life) },
  {
    name: 'ca',
    operations: ['rotate-ca', 'retire-ca'],
    run: async (life) => {
      const shown = async (): Promise<string> => (await life.operator.get('/credentials')).authority;
      const former = await shown();
      await life.operator.run('rotate-ca');
      expect(await shown()).toContain(former);
      life.capture.trust(await shown());
      // The clients of peers read their CA file once, and some keep connecting to other nodes with it.
      if (isOfPeers(life.journey)) await life.withoutWriters(() => Promise.resolve());
      await life.operator.run('retire-ca', downtimeOf(life.journey));
      expect(await shown()).not.toContain(former);
    },
  },
  {
    name: 'keys',
    operations: ['rotate-machine-keys'],
    isIn: isOnServers,
    run: async (life) => void (await life.operator.run('rotate-machine-keys')),
  },
  {
    name: 'access',
    operations: ['restrict-access', 'renew-certificates'],
    run: async (life) => {
      const network = '203.0.113.0/24';
      await life.compare(await life.operator.run('restrict-access', { add: [network], allowLockout: true }), [/^cluster\/allowlist$/, /allow|admit/i]);
      expect((await life.operator.get('/allowlist')).allow).toContain(network);
      await life.operator.send('PUT', '/settings', { labels: { env: 'journey' } });
      expect((await life.operator.get('/document')).document.labels).toEqual({ env: 'journey' });
      expect(await life.operator.send('PUT', '/settings', { labels: { env: null } })).not.toHaveProperty('labels');
      if (isOfPeers(life.journey) && !(await subjectOf(life.journey.engine)).encrypts) return;
      const issued = async () => (await life.cluster()).nodes.map(({ certificate }) => Date.parse(certificate!.issuedAt));
      const before = await issued();
      await life.operator.run('renew-certificates');
      expect(Math.min(...(await issued()))).toBeGreaterThan(Math.max(...before));
      if (!isOnServers(life.journey)) return;
      for (const { address, port } of (await life.cluster()).nodes) expect(await life.rowsAt(`${address}:${port}`)).not.toEqual([]);
    },
  },
  {
    name: 'replication',
    operations: ['set-replication'],
    isIn: hasReplicas,
    run: async (life) => {
      for (const to of life.journey.replication === 'sync' ? ['async', 'sync'] : ['sync', 'async']) {
        await life.operator.run('set-replication', { to });
        expect((await life.cluster()).replication).toBe(to);
        await life.expectWhole();
      }
    },
  },
];

/** The application's former password works until it is retired. */
export const rotate = async (life: Life): Promise<void> => {
  await life.compare(await life.operator.run('rotate-credentials'), [/app_alt/, /app_alt/]);
  const retired = await life.operator.run('retire-credentials');
  await rotationEnded(life.stack, NAME);
  await life.compare(retired, [/^login\/application$/, /password/]);
  await replaceLogin(life, 'application');
};

/** The password that clients have is refused, and they get the one that Holdfast shows. */
export const replaceLogin = async (life: Life, label: string): Promise<void> => {
  expect([life.inventory[`login/${label}`], life.inventory[`login/shown-${label}`]]).toEqual(['refused', 'accepted']);
  await life.adoptLogin(label, life.logins.find((login) => login.label === label)!.path!);
  life.inventory = { ...life.inventory, [`login/${label}`]: 'accepted' };
};
