import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { describe, expect, it } from '@jest/globals';
import { readConfiguration } from '@holdfast/infra/configuration';
import { MasterKeys, PostgresSecrets, SecretsKeyReplaced } from '@holdfast/infra/secrets';
import { awsPython, beside, PYTHON_ENV } from '../../clouds/aws/moto.js';
import { runCommandLine } from '../../support/command-line.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';
import { startVault, type Vault } from '../../support/vault-server.js';
import { holdOn, ROTATE, useInstallations, type Installation } from './secrets.installation.js';

/** The first run fetches the server. */
const TEST_MS = 400_000;
const IN_VAULT = 'vault:transit/holdfast';

// AWS's SDK reads this process's environment.
for (const name of Object.keys(process.env).filter((each) => each.startsWith('AWS_'))) Reflect.deleteProperty(process.env, name);
Object.assign(process.env, PYTHON_ENV);

const installEmpty = useInstallations();

interface Service {
  readonly env: NodeJS.ProcessEnv;
  readonly keepIn: string;
  readonly kill: () => Promise<unknown>;
  readonly stop: () => Promise<unknown>;
}

const startKms = async (): Promise<Service> => {
  const child = spawn(await awsPython(), [beside('moto-server.py'), 'kms'], { env: PYTHON_ENV, stdio: ['pipe', 'pipe', 'inherit'] });
  const ended = once(child, 'exit');
  const [line] = await Promise.race([once(createInterface(child.stdout), 'line'), ended]);
  if (typeof line !== 'string') throw new Error('moto did not start; the reason is above.');
  const endpoint = `http://127.0.0.1:${(JSON.parse(line) as { port: number }).port}`;
  const { KMS } = await import('@aws-sdk/client-kms');
  const client = new KMS({ region: 'eu-west-1', endpoint });
  const { KeyMetadata } = await client.createKey({}).finally(() => client.destroy());
  const stop = (): Promise<unknown> => {
    child.kill('SIGKILL');
    return ended;
  };
  return { env: { HOLDFAST_AWS_ENDPOINT: endpoint }, keepIn: KeyMetadata?.Arn ?? '', kill: stop, stop };
};

const install = async ({ env, stop }: Omit<Service, 'keepIn'>): Promise<Installation> => {
  const installation = await installEmpty(env);
  installation.atEnd(stop);
  await installation.storage.migrate();
  await new PostgresSecrets(installation.storage.pool, installation.key).put('kept', 'value');
  return installation;
};

const failure = (text: string): object => ({ code: 1, err: expect.stringMatching(new RegExp(`${text}.*key-service-failed`, 's')) });

describe.each([
  ['Vault', async (): Promise<Service> => ({ ...(await startVault()), keepIn: IN_VAULT })],
  ['KMS', startKms],
])('a master key in %s', (_, start) => {
  it(
    'is not in the file, stays there at a rotation, and serves running processes while the service is away',
    async () => {
      const service = await start();
      const installation = await install(service);
      const { holdfast, configuration, storage, key } = installation;
      const { secrets } = await holdOn(installation);
      expect(await holdfast(...ROTATE, '--keep-in', service.keepIn)).toMatchObject({ code: 0 });
      expect(JSON.parse((await holdfast(...ROTATE, '--json')).out)).toMatchObject({ keptIn: service.keepIn, resumed: false });

      const keys = await MasterKeys.load(configuration);
      expect(await new PostgresSecrets(storage.pool, keys).get('kept')).toBe('value');
      expect(keys.first).toEqual(key);
      const file = readFileSync(configuration.keys.secrets, 'utf8');
      for (const each of [keys.newest, key]) expect(file).not.toContain(each.toString('base64').slice(0, 40));
      await expect(new PostgresSecrets(storage.pool, key).put('late', 'value')).rejects.toThrow(SecretsKeyReplaced);
      expect(() => MasterKeys.loadPlain(configuration)).toThrow('--keep-in file');

      await service.kill();
      await secrets.put('meanwhile', 'too');
      expect([await secrets.get('kept'), await secrets.get('meanwhile')]).toEqual(['value', 'too']);
      await expect(MasterKeys.load(configuration)).rejects.toThrow(/cannot be decrypted with .*ECONNREFUSED/);
      expect(await holdfast(...ROTATE)).toMatchObject(failure('ECONNREFUSED'));
      expect(readFileSync(configuration.keys.secrets, 'utf8')).toBe(file);
      expect((await holdfast('secrets', 'list')).out).toContain(`master-key (${service.keepIn})`);
    },
    TEST_MS,
  );
});

describe('Vault', () => {
  const installWithVault = async (): Promise<[Installation, Vault]> => {
    const vault = await startVault();
    return [await install(vault), vault];
  };

  it('gets no key that it cannot give back, and bad settings change nothing', async () => {
    const [{ holdfast, configuration, key, env }, vault] = await installWithVault();
    const withEnv = (more: NodeJS.ProcessEnv): Promise<unknown> => runCommandLine({ ...env, ...more }, ...ROTATE, '--keep-in', IN_VAULT);
    expect(await holdfast(...ROTATE, '--keep-in', 'vault:transit/one-way')).toMatchObject(failure('decrypted.*permission denied'));
    for (const place of ['vault:holdfast', 'vault:../sys/seal', 'arn:aws:kms:eu-west-1:123456789012:alias/holdfast']) {
      expect(await holdfast(...ROTATE, '--keep-in', place)).toMatchObject({ code: 2, err: expect.stringContaining('vault:MOUNT/KEY') });
    }
    expect(await withEnv({ HOLDFAST_VAULT_URL: '', HOLDFAST_VAULT_TOKEN_FILE: '' })).toMatchObject(failure('Set HOLDFAST_VAULT_URL'));
    expect(() => readConfiguration({ ...env, HOLDFAST_VAULT_URL: 'http://vault.example.org' }, REPOSITORY_ROOT)).toThrow('Plain HTTP');
    const tokenFile = join(configuration.home, 'token');
    writeFileSync(tokenFile, 'first-line\nsecond-line');
    const twoLines = await withEnv({ HOLDFAST_VAULT_TOKEN_FILE: tokenFile });
    expect(twoLines).toMatchObject(failure('does not hold one token'));
    expect(JSON.stringify(twoLines)).not.toContain('first-line');
    await vault.post('sys/seal');
    expect(await withEnv({})).toMatchObject(failure('503: Vault is sealed'));
    expect(readFileSync(configuration.keys.secrets)).toEqual(key);
  });

  it('is not used while a running process cannot reach it, and the key can return to the file', async () => {
    const [installation, vault] = await installWithVault();
    const { holdfast, configuration, storage } = installation;
    const { secrets, keys } = await holdOn(installation, { ...configuration, vault: undefined });
    const refusal = await holdfast(...ROTATE, '--keep-in', IN_VAULT, '--timeout', '1s');
    expect(refusal).toMatchObject({ code: 2, err: expect.stringContaining('key-not-everywhere') });
    await expect(keys.reload()).rejects.toThrow('Set HOLDFAST_VAULT_URL');
    expect(await secrets.get('kept')).toBe('value');

    await vault.post('transit/keys/holdfast/rotate');
    expect(await holdfast(...ROTATE, '--keep-in', 'file')).toMatchObject({ code: 0 });
    await vault.kill();
    expect(await secrets.get('kept')).toBe('value');
    expect(await new PostgresSecrets(storage.pool, MasterKeys.loadPlain(configuration)).get('kept')).toBe('value');
  });
});
