import { randomUUID } from 'node:crypto';
import { rmSync } from 'node:fs';
import { expect, it } from '@jest/globals';
import { authorityReference, backupKeyReference, cloudAccountsStream, clusterStream, hostStream, secretReference } from '@holdfast/domain';
import { migrate, MIGRATIONS } from '@holdfast/infra/migrations';
import { PostgresSecrets } from '@holdfast/infra/secrets';
import { checkPayloadKeys, loadOrCreateCodecKeys, loadOrCreateSigningKeys } from '@holdfast/infra/temporal';
import { useInstallations, type Installation } from './secrets.installation.js';

const install = useInstallations();

type Listed = Record<string, { owner: string; since: string | null; opens: string } | undefined>;

const listOf = async ({ holdfast }: Installation): Promise<Listed> => {
  const { items } = JSON.parse((await holdfast('secrets', 'list', '--json')).out) as { items: { name: string }[] };
  return Object.fromEntries(items.map((item) => [item.name, item as never]));
};

it('lists the keys and the stored secrets with their owners, and no value', async () => {
  const installation = await install();
  const { storage, configuration, key, holdfast } = installation;
  await storage.migrate();
  await checkPayloadKeys(storage.pool, configuration.keys.codec);
  loadOrCreateSigningKeys(configuration.keys);
  const begin = (stream: string, type: string, data: object): Promise<unknown> =>
    storage.store.append(stream, 'any', [{ id: randomUUID(), type, schemaVersion: 1, data, meta: { actor: 'test', correlationId: 'test' } }]);
  await begin(clusterStream('c'), 'ClusterRequested', { name: 'shop' });
  await begin(hostStream('h'), 'HostRegistered', { address: 'db1.example.org' });
  const secrets = new PostgresSecrets(storage.pool, key);
  const references = [secretReference('c', 'superuser'), authorityReference('c'), backupKeyReference('c'), 'host/h/1'];
  const values = await Promise.all(references.map((reference) => secrets.ensure(reference)));
  const codec = loadOrCreateCodecKeys(configuration.keys.codec);

  const since = expect.stringMatching(/^\d{4}-/);
  expect(await listOf(installation)).toMatchObject({
    'master-key': { owner: 'installation', since },
    'audit-key': { since },
    [`payload-key/${codec.currentId}`]: { since },
    'answer-key': { since: null },
    HOLDFAST_DATABASE_URL: { keptIn: 'environment' },
    'cluster/c/superuser': { owner: 'cluster shop', since, opens: expect.stringContaining('superuser') },
    'cluster/c/authority': { opens: expect.stringContaining('CA') },
    'backup/c/key': { owner: 'cluster shop', opens: expect.stringContaining('backups') },
    'host/h/1': { owner: 'host db1.example.org', opens: expect.stringContaining('SSH') },
  });
  const printed = JSON.stringify([await holdfast('secrets', 'list'), await holdfast('secrets', 'list', '--json')]);
  const hidden = [...values, new URL(configuration.databaseUrl).password, ...[key, ...codec.byId.values()].map((each) => each.toString('base64'))];
  expect(hidden.filter((value) => printed.includes(value))).toEqual([]);
});

it('names the command that replaces a secret, and keeps the age of a CA until it is retired', async () => {
  const installation = await install();
  const { storage, key } = installation;
  await storage.migrate();
  const record = (stream: string, type: string, data: object): Promise<unknown> =>
    storage.store.append(stream, 'any', [{ id: randomUUID(), type, schemaVersion: 1, data, meta: { actor: 'test', correlationId: 'test' } }]);
  await record(clusterStream('c'), 'ClusterRequested', { name: 'shop' });
  const account = { accountId: 'a', name: 'main', project: 'sales', provider: 'hetzner', credentialsReference: 'cloud-account/a/1' };
  await record(cloudAccountsStream('sales'), 'CloudAccountAdded', account);
  const secrets = new PostgresSecrets(storage.pool, key);
  for (const reference of [authorityReference('c'), secretReference('c', 'administrator'), account.credentialsReference]) await secrets.ensure(reference);
  await storage.pool.query("update secrets.secrets set created_at = now() - interval '400 days'");
  const before = await listOf(installation);
  expect(before).toMatchObject({
    'cluster/c/authority': { replaceWith: './holdfast clusters rotate-ca shop' },
    'cluster/c/administrator': { replaceWith: './holdfast credentials rotate shop --login administrator' },
    'cloud-account/a/1': { owner: 'cloud account main', replaceWith: expect.stringMatching(/accounts rotate main.*sales|sales.*accounts rotate main/) },
  });

  await secrets.put(authorityReference('c'), 'both');
  await record(clusterStream('c'), 'AuthorityAnnounced', { reference: 'next', subject: 'CN=next', fingerprint: '', expiresAt: '' });
  const unfinished = { since: before['cluster/c/authority']?.since, replaceWith: './holdfast clusters retire-ca shop' };
  expect((await listOf(installation))['cluster/c/authority']).toMatchObject(unfinished);
});

it('gives the age of the value, and says when an older release did not record it', async () => {
  const installation = await install();
  const { storage, key, holdfast } = installation;
  const before = MIGRATIONS.findIndex(({ sql }) => sql.includes('secrets.note_change'));
  await migrate(storage.pool, MIGRATIONS.slice(0, before));
  const secrets = new PostgresSecrets(storage.pool, key);
  for (const reference of ['kept', 'earlier', 'put', 'activated', 'prepared']) await secrets.ensure(reference);
  await secrets.put('earlier', 'another');
  await storage.pool.query("update secrets.secrets set created_at = now() - interval '2412 hours'");
  await storage.migrate();
  await secrets.put('put', 'another');
  for (const reference of ['activated', 'prepared']) await secrets.prepareNext(reference);
  await secrets.activateNext('activated');

  const { out } = await holdfast('secrets', 'list');
  const ages = Object.fromEntries(out.split('\n').map((line) => line.split('\t').slice(1, 3) as [string, string]));
  const recent = expect.stringMatching(/ (ms|s|min)$/);
  expect(ages).toMatchObject({ kept: '100 days', prepared: '100 days', earlier: 'unknown', put: recent, activated: recent });
  expect((await listOf(installation))['earlier']?.since).toBeNull();
});

it('says what is missing without tables or without an installation', async () => {
  const { holdfast, configuration } = await install();
  expect(await holdfast('secrets', 'list')).toMatchObject({ code: 1, err: expect.stringContaining('database-unavailable') });
  rmSync(configuration.keys.secrets);
  expect(await holdfast('secrets', 'list')).toMatchObject({ code: 2, err: expect.stringContaining('no-installation') });
});
