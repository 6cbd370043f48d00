// The payload key and the answer key. Needs a build: the command is killed as a process.
import { spawn } from 'node:child_process';
import { createPrivateKey, generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, copyFileSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import type { Configuration } from '@holdfast/infra/configuration';
import { holdMasterKeys, MasterKeys } from '@holdfast/infra/secrets';
import {
  AnswerSigner,
  AnswerVerifier,
  checkPayloadKeys,
  EncryptionCodec,
  loadOrCreateCodecKeys,
  loadOrCreateSigningKeys,
  newCodecLine,
  PayloadKeyMissing,
  PayloadKeys,
  SigningCodec,
} from '@holdfast/infra/temporal';
import { eventually } from '../../support/api-client.js';
import { runCommandLine } from '../../support/command-line.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';
import { keyEventsOf, otherHost, useInstallations, type Installation } from './secrets.installation.js';

const PATIENCE_MS = 40_000;
const CALL = [{ metadata: {}, data: new Uint8Array([1, 2, 3]) }];
const ANSWER = { verb: 'retry' };
const installEmpty = useInstallations();

const install = async (): Promise<Installation> => {
  const installation = await installEmpty();
  await installation.storage.migrate();
  await checkPayloadKeys(installation.storage.pool, installation.configuration.keys.codec);
  loadOrCreateSigningKeys(installation.configuration.keys);
  return installation;
};

/** Holds the keys of a home as an API and a worker do. `missing` resolves when they would exit. */
const startOn = async ({ storage, configuration, atEnd }: Installation, place: Configuration = configuration) => {
  const [keys, signer, verifier] = [new PayloadKeys(place.keys.codec), loadOrCreateSigningKeys(place.keys), new AnswerVerifier(place.keys.answerVerifying)];
  const stopping = new AbortController();
  atEnd(() => stopping.abort());
  let onMissing: (error: Error) => void = () => undefined;
  const missing = new Promise<Error>((resolve) => (onMissing = resolve));
  const shared = { logger: { warn: () => undefined }, onMissing, signal: stopping.signal };
  await checkPayloadKeys(storage.pool, place.keys.codec);
  await holdMasterKeys(storage.pool, await MasterKeys.load(place), { ...shared, service: 'api', others: [keys, signer] });
  await holdMasterKeys(storage.pool, await MasterKeys.load(place), { ...shared, service: 'worker', others: [keys, verifier] });
  return { keys, codec: new SigningCodec(keys), signer, verifier, missing };
};

const json = async ({ holdfast }: Installation, ...argv: string[]): Promise<Record<string, unknown>> => {
  const { code, out } = await holdfast('secrets', ...argv, '--json');
  expect({ code, out }).toMatchObject({ code: 0 });
  return JSON.parse(out) as Record<string, unknown>;
};

const refusal = (code: string): object => ({ code: 2, err: expect.stringContaining(`code: ${code}`) });

it('signs with a new payload key without a restart, and accepts the old one until it is retired', async () => {
  const installation = await install();
  const { keys, codec } = await startOn(installation);
  const oldId = keys.currentId;
  const [signed, encrypted] = [await codec.encode(CALL), await new EncryptionCodec(keys).encode(CALL)];
  const { keyId } = await json(installation, 'rotate', 'payload-key', '--reason', 'yearly');
  await holdsSoon(async () => expect(keys.currentId).toBe(keyId));
  expect([...loadOrCreateCodecKeys(installation.configuration.keys.codec).byId.keys()]).toEqual([keyId, oldId]);
  expect(await codec.decode(signed)).toEqual(CALL);

  expect(await json(installation, 'retire', 'payload-key')).toEqual({ retired: [oldId] });
  await holdsSoon(() => expect(codec.decode(signed)).rejects.toThrow('retired key'));
  await expect((await startOn(installation)).codec.decode(signed)).rejects.toThrow('retired key');
  expect(await codec.decode(await codec.encode(CALL))).toEqual(CALL);
  expect(await new EncryptionCodec(keys).decode(encrypted)).toHaveLength(1);
  expect(await json(installation, 'retire', 'payload-key')).toEqual({ retired: [] });
  expect(await keyEventsOf(installation)).toMatchObject([
    { type: 'InstallationKeyRotated', data: { key: 'payload-key', keyId }, meta: { reason: expect.stringMatching(/^By \S+ on \S+: yearly$/) } },
    { type: 'InstallationKeysRetired', data: { key: 'payload-key', keyIds: [oldId] } },
  ]);
});

it('waits for a host with its own copy, does not revive an old key, and lets no host start without the new one', async () => {
  const installation = await install();
  const { configuration, holdfast, env } = installation;
  const unknown = newCodecLine();
  appendFileSync(configuration.keys.codec, `${unknown}\r\n`);
  const other = otherHost(installation);
  const old = readFileSync(other.keys.codec);
  const { keys } = await startOn(installation, other);
  const oldId = keys.currentId;
  expect(await holdfast('secrets', 'rotate', 'payload-key', '--timeout', '1s')).toMatchObject(refusal('key-not-everywhere'));
  expect((await startOn(installation)).keys.currentId).toBe(oldId);
  expect(await keyEventsOf(installation)).toEqual([]);

  copyFileSync(configuration.keys.codec, other.keys.codec);
  const { keyId, resumed } = await json(installation, 'rotate', 'payload-key');
  expect([resumed, unknown.startsWith(String(keyId))]).toEqual([true, false]);
  // The other host's file still has the old key first.
  expect((await startOn(installation, other)).keys.currentId).toBe(keyId);
  expect((await json(installation, 'retire', 'payload-key'))['retired']).toEqual([oldId, unknown.split(' ')[0]].sort());

  writeFileSync(other.keys.codec, old);
  await expect(startOn(installation, other)).rejects.toThrow(PayloadKeyMissing);
  expect(await runCommandLine({ ...env, HOLDFAST_HOME: other.home }, 'secrets', 'rotate', 'payload-key')).toMatchObject(refusal('key-file-outdated'));
  expect(readFileSync(other.keys.codec)).toEqual(old);
});

it('tells a process to exit that was cut off during the rotation', async () => {
  const installation = await install();
  const { missing } = await startOn(installation, otherHost(installation));
  await installation.storage.pool.query(`
    create function expire() returns trigger language plpgsql as 'begin new.until = now(); return new; end';
    create trigger expire before update on secrets.key_holders for each row execute function expire()`);
  await json(installation, 'rotate', 'payload-key');
  expect(await missing).toBeInstanceOf(PayloadKeyMissing);
});

it.each(['payload-key', 'answer-key'])('survives a kill in the transaction of the %s, and records one event when it is repeated', async (key) => {
  const installation = await install();
  const { storage, env, holdfast } = installation;
  const { keys, signer, verifier } = await startOn(installation);
  const [oldId, oldAnswer] = [keys.currentId, signer.sign(ANSWER)];
  const blocker = await storage.pool.connect();
  await blocker.query(`
    select pg_advisory_lock(1);
    create function hold() returns trigger language plpgsql as 'begin perform pg_advisory_xact_lock(1); return null; end' set lock_timeout = 0;
    create trigger hold after insert on event_store.events execute function hold()`);
  const child = spawn(process.execPath, [join(REPOSITORY_ROOT, 'services/cli/dist/main.js'), 'secrets', 'rotate', key], { env, stdio: 'ignore' });
  const exited = once(child, 'exit');
  const locks = async (condition: string): Promise<number | null> =>
    (await storage.pool.query(`select from pg_locks where locktype = 'advisory' and ${condition}`)).rowCount;
  try {
    await eventually('the rotation is held', PATIENCE_MS, async () => (await locks('not granted')) === 1 || undefined);
    expect(await holdfast('secrets', 'retire', 'payload-key')).toMatchObject(refusal('rotation-running'));
  } finally {
    child.kill('SIGKILL');
    await exited;
    blocker.release(true);
  }
  await eventually('its sessions end', PATIENCE_MS, async () => (await locks('true')) === 0 || undefined);
  expect((await startOn(installation)).keys.currentId).toBe(oldId);
  expect([verifier.isSigned(oldAnswer), verifier.isSigned(signer.sign(ANSWER)), await keyEventsOf(installation)]).toEqual([true, true, []]);

  const { keyId, resumed } = await json(installation, 'rotate', key);
  expect([resumed, await keyEventsOf(installation)]).toMatchObject([true, [{ data: { key, keyId } }]]);
});

it('has every host refuse the old answer key, and accept the new one', async () => {
  const installation = await install();
  const { configuration, holdfast, env } = installation;
  const [other, stopped] = [otherHost(installation), otherHost(installation, 'stopped')];
  const [here, there] = [await startOn(installation), await startOn(installation, other)];
  const old = new AnswerSigner(createPrivateKey(readFileSync(configuration.keys.answerSigning))).sign(ANSWER);
  // What a run leaves that is killed between its two files.
  const orphan = generateKeyPairSync('ed25519');
  const first = orphan.publicKey.export({ type: 'spki', format: 'pem' }).toString();
  writeFileSync(configuration.keys.answerVerifying, first + readFileSync(configuration.keys.answerVerifying, 'utf8'));
  expect(await holdfast('secrets', 'rotate', 'answer-key', '--timeout', '1s')).toMatchObject(refusal('key-not-everywhere'));
  for (const file of ['answerVerifying', 'answerSigning'] as const) copyFileSync(configuration.keys[file], other.keys[file]);
  expect(await json(installation, 'rotate', 'answer-key')).toMatchObject({ resumed: true });

  const answers = [old, new AnswerSigner(orphan.privateKey).sign(ANSWER), here.signer.sign(ANSWER), there.signer.sign(ANSWER)];
  for (const { verifier } of [here, there])
    await holdsSoon(async () => expect(answers.map((each) => verifier.isSigned(each))).toEqual([false, false, true, true]));
  expect([configuration.keys.answerSigning, configuration.keys.answerVerifying].map((file) => statSync(file).mode & 0o777)).toEqual([0o600, 0o644]);

  const onStopped = () => runCommandLine({ ...env, HOLDFAST_HOME: stopped.home }, 'secrets', 'rotate', 'answer-key');
  const { verifier } = await startOn(installation, stopped);
  expect(() => verifier.isSigned(old)).toThrow('lacks the key that signs answers');
  expect(await onStopped()).toMatchObject(refusal('key-file-outdated'));
  rmSync(stopped.keys.answerSigning);
  expect(await onStopped()).toMatchObject({ code: 2, err: expect.stringContaining('where an API has run') });
});
