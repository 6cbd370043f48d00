// A rotation of the master key hands the audit over to a new key.
import { createPublicKey, generateKeyPairSync, sign, verify, type KeyObject } from 'node:crypto';
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { loadAuditKey, readLastCheckpoint, Sealer, textOfKey, Verifier, type Checkpoint, type Verification } from '@holdfast/infra/audit';
import { pemBlocksIn } from '@holdfast/infra/configuration';
import { canonicalJson } from '@holdfast/infra/digest';
import { addMasterKey, MasterKeys, useNextKey } from '@holdfast/infra/secrets';
import { eventually } from '../../support/api-client.js';
import { fact } from './event-store.contract.js';
import { keyEventsOf, otherHost, ROTATE, useInstallations } from './secrets.installation.js';

const PATIENCE_MS = 40_000;
const installEmpty = useInstallations();

const bytesOf = ({ signature: _, ...signed }: Partial<Checkpoint>): Buffer => Buffer.from(`holdfast audit checkpoint 1\n${canonicalJson(signed)}`);

/** Has one checkpoint, and a copy of the home from that time in `before`. */
const install = async () => {
  const installation = await installEmpty();
  const { storage, configuration, holdfast, key } = installation;
  const { pool, store } = storage;
  await storage.migrate();
  const sealer = new Sealer(storage, configuration, await MasterKeys.load(configuration));
  const round = async (by = sealer): Promise<void> => {
    const { position } = await store.append('notes', 'any', [fact('Noted', {})]);
    await eventually('it can be read', PATIENCE_MS, async () => (await store.head()) >= position || undefined);
    await by.seal();
  };
  await round();
  const verified = async (...argv: string[]): Promise<Verification> => JSON.parse((await holdfast('audit', 'verify', '--json', ...argv)).out) as Verification;
  return {
    ...{ ...installation, sealer, round, verified, before: otherHost(installation), oldKey: loadAuditKey(configuration.keys, key) },
    findings: async (...argv: string[]) => (await verified(...argv)).findings.map(({ kind, where }) => `${kind}: ${where}`),
    rollBack: () =>
      pool.query(`
        begin; set local session_replication_role = replica;
        delete from audit.checkpoints where number > 1; delete from audit.links where index > 0;
        delete from event_store.events where stream <> 'notes' or version > 0; delete from secrets.secrets; commit`),
    /** Adds a checkpoint without new events. */
    signWith: async (privateKey: KeyObject, members: Partial<Checkpoint> = {}): Promise<void> => {
      const { number, size, root, position, signature: previous } = await readLastCheckpoint(pool);
      const unsigned = { number: number + 1, size, root, position, previous, at: new Date().toISOString(), ...members };
      await pool.query('insert into audit.checkpoints values ($1, $2)', [
        number + 1,
        { ...unsigned, signature: sign(null, bytesOf(unsigned), privateKey).toString('base64') },
      ]);
    },
  };
};

it('verifies old and new checkpoints with the first public key or all, in the documented format', async () => {
  const installation = await install();
  const { holdfast, round, verified, configuration, before, storage, sealer } = installation;
  const early = new Verifier(storage, sealer.publicKeys);
  await early.run([]);
  for (const _ of [1, 2]) {
    expect(await holdfast(...ROTATE)).toMatchObject({ code: 0 });
    await round();
  }
  for (const argv of [[], ['--key', before.keys.auditVerifying]]) expect(await verified(...argv)).toMatchObject({ verdict: 'intact', sealedFacts: 5 });
  expect(await keyEventsOf(installation)).toMatchObject([1, 2].map(() => ({ type: 'InstallationKeyRotated', data: { key: 'master-key' } })));
  const later = new Verifier(storage, sealer.publicKeys, { since: early.verified });
  expect(await later.run([])).toMatchObject({ verdict: 'intact' });
  await round();
  expect(await new Verifier(storage, sealer.publicKeys, { since: later.verified }).run([])).toMatchObject({ verdict: 'intact', checkpoints: 6 });

  const published = pemBlocksIn(readFileSync(configuration.keys.auditVerifying, 'utf8')).map((pem) => createPublicKey(pem));
  const chain = published.slice(0, 1);
  for (const { checkpoint } of (await storage.pool.query<{ checkpoint: Checkpoint }>('select checkpoint from audit.checkpoints order by number')).rows) {
    expect(verify(null, bytesOf(checkpoint), chain.at(-1) as KeyObject, Buffer.from(checkpoint.signature, 'base64'))).toBe(true);
    if (checkpoint.nextKey !== undefined) chain.push(createPublicKey({ key: Buffer.from(checkpoint.nextKey, 'base64'), format: 'der', type: 'spki' }));
  }
  expect([chain.map(textOfKey), new Set(chain.map(textOfKey)).size]).toEqual([published.map(textOfKey), 3]);
});

it('reports a later checkpoint that the old key has signed, and lets no worker with only that key sign one', async () => {
  const { holdfast, round, before, storage, signWith, oldKey, findings } = await install();
  await holdfast(...ROTATE);
  await expect(round(new Sealer(storage, before, await MasterKeys.load(before)))).rejects.toThrow('lacks the master key');
  expect(await findings()).toEqual([]);
  await signWith(oldKey);
  expect(await findings()).toEqual(['checkpoint-forged: checkpoint 3']);
});

it('does not let the old key undo the handover, name another successor, or explain the loss of later checkpoints', async () => {
  const { holdfast, round, signWith, oldKey, findings, rollBack, sealer } = await install();
  await holdfast(...ROTATE);
  await round();
  await rollBack();
  await signWith(oldKey, { recoveredFrom: new Date().toISOString() });
  expect(await findings()).toEqual(['rolled-back: key 2', 'rolled-back: checkpoint 3']);
  await signWith(oldKey, { nextKey: textOfKey(sealer.publicKeys[1] as KeyObject) });
  expect(await findings()).toEqual(['rolled-back: checkpoint 3']);
  for (const nextKey of [textOfKey(generateKeyPairSync('ed25519').publicKey), 'no key']) {
    await rollBack();
    await signWith(oldKey, { nextKey });
    expect(await findings()).toContain('checkpoint-forged: checkpoint 2');
  }
});

it('is intact after a recovery from a backup that is older than the rotation, and after the next rotation', async () => {
  const { holdfast, round, rollBack, configuration, before, storage, verified } = await install();
  await holdfast(...ROTATE);
  await round();
  await rollBack();
  copyFileSync(before.keys.secrets, configuration.keys.secrets);
  const recovered = new Sealer(storage, configuration, await MasterKeys.load(configuration));
  await recovered.declareRecovery(new Date().toISOString());
  expect(await verified()).toMatchObject({ verdict: 'intact', recoveries: [{ lost: { facts: 2 } }] });
  await holdfast(...ROTATE);
  await round(recovered);
  expect(await verified()).toMatchObject({ verdict: 'intact', unsealedFacts: 0 });
});

it('is handed over by a worker if the command is killed, but not before the new master key is in use', async () => {
  const { round, configuration, storage, verified } = await install();
  const next = await addMasterKey(storage.pool, configuration);
  const sealer = new Sealer(storage, configuration, await MasterKeys.load(configuration));
  const keyCount = (): number => pemBlocksIn(readFileSync(join(configuration.home, 'keys/audit-signing.pub'), 'utf8')).length;
  await round(sealer);
  expect(keyCount()).toBe(1);
  await useNextKey(storage, 'master-key', next, { waitMs: 0, meta: { actor: 'test', correlationId: 'test' } });
  await round(sealer);
  expect([keyCount(), await verified()]).toMatchObject([2, { verdict: 'intact', checkpoints: 4 }]);
});
