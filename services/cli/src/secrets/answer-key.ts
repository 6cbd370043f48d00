// Replaces the key that signs answers. An API signs with the new key as soon as its file has it, so the public key is written first.
import { createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { pemBlocksIn } from '@holdfast/infra/configuration';
import { hasEarlierWorker, RotationRefused, writeKeyFile, type NextKey } from '@holdfast/infra/secrets';
import type { Storage } from '@holdfast/infra/storage';
import { answerKeyIdOf, CLAIMS, readRetiredKeys, retireKeys, type SigningKeyFiles } from '@holdfast/infra/temporal';

const PUBLIC_MODE = 0o644;

export const addAnswerKey = async (pool: Storage['pool'], { answerSigning, answerVerifying }: SigningKeyFiles): Promise<NextKey> => {
  const files = [answerVerifying, answerSigning];
  const absent = files.find((file) => !existsSync(file));
  if (absent !== undefined) throw new RotationRefused('key-file-outdated', `${absent} does not exist. Run this command on a host where an API has run.`);
  if (await hasEarlierWorker(pool)) {
    throw new RotationRefused('key-not-everywhere', 'A worker of an earlier release would refuse the new key. Upgrade it, and repeat this command.');
  }
  const retired = await readRetiredKeys(pool, 'answer-key');
  const [privateBefore, publicBefore] = [readFileSync(answerSigning), readFileSync(answerVerifying)];
  const signing = createPublicKey(privateBefore);
  if (retired.has(answerKeyIdOf(signing))) {
    throw new RotationRefused('key-file-outdated', `${answerSigning} has a key that was replaced. Copy ${files.join(' and ')} from the host that replaced it.`);
  }
  const accepted = pemBlocksIn(publicBefore.toString())
    .map((pem) => createPublicKey(pem))
    .filter((key) => !retired.has(answerKeyIdOf(key)));
  const resumed = accepted.length > 1 && accepted[0]?.equals(signing) === true;
  const made = resumed ? undefined : generateKeyPairSync('ed25519');
  const next = made?.publicKey ?? signing;
  if (made !== undefined) {
    writeKeyFile(answerVerifying, publicBefore, pemOf([next, ...accepted]), PUBLIC_MODE);
    writeKeyFile(answerSigning, privateBefore, Buffer.from(made.privateKey.export({ type: 'pkcs8', format: 'pem' })));
  }
  const keyId = answerKeyIdOf(next);
  const earlier = [signing, ...accepted].map(answerKeyIdOf).filter((id) => id !== keyId);
  return {
    keyId,
    resumed,
    claim: CLAIMS.hasAnswerKey(keyId),
    files,
    use: (client) => retireKeys(client, 'answer-key', earlier).then(() => ({})),
    finish: () => writeKeyFile(answerVerifying, readFileSync(answerVerifying), pemOf([next]), PUBLIC_MODE),
  };
};

const pemOf = (keys: readonly KeyObject[]): Buffer => Buffer.from(keys.map((key) => key.export({ type: 'spki', format: 'pem' }).toString()).join(''));
