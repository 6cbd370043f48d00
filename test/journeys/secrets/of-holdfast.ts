// Holdfast's own keys, and those of its hosts.
import { execFile } from 'node:child_process';
import { createPrivateKey } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from '@jest/globals';
import { HostLedger } from '@holdfast/infra/hosts';
import { MasterKeys, PostgresSecrets, readSecretAges } from '@holdfast/infra/secrets';
import { AnswerSigner, AnswerVerifier, loadOrCreateCodecKeys } from '@holdfast/infra/temporal';
import { ensureAdminToken } from '../../../services/cli/src/system/up.js';
import { TestApi } from '../../support/api-client.js';
import { run } from '../../support/backups.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { expectRun } from '../../support/payload-keys.js';
import { PATIENCE_MS } from '../operator.js';
import type { Replacement } from './replacement.js';

const execute = promisify(execFile);
const SSH_OPTIONS = ['BatchMode=yes', 'IdentitiesOnly=yes', 'StrictHostKeyChecking=no', 'UserKnownHostsFile=/dev/null'].map((option) => `-o${option}`);

export const OF_HOLDFAST: readonly Replacement[] = [
  {
    names: /^(master|audit)-key$/,
    replace: async ({ stack }) => {
      const [{ pool }, { configuration }] = [stack.store, stack];
      const former = new PostgresSecrets(pool, MasterKeys.loadPlain(configuration).newest);
      const auditKey = readFileSync(configuration.keys.auditVerifying, 'utf8');
      await run(stack, 'secrets rotate master-key');
      return async () => {
        for (const { reference } of (await readSecretAges(pool)).stored) await expect(former.get(reference)).rejects.toThrow('was encrypted with key');
        expect(readFileSync(configuration.keys.auditVerifying, 'utf8').split(auditKey)).toEqual(['', expect.stringContaining('PUBLIC KEY')]);
      };
    },
  },
  {
    names: /^payload-key\//,
    replace: async ({ stack }) => {
      const former = loadOrCreateCodecKeys(stack.configuration.keys.codec);
      await run(stack, 'secrets rotate payload-key');
      return async () => {
        await run(stack, 'secrets retire payload-key');
        await expectRun(stack, loadOrCreateCodecKeys(stack.configuration.keys.codec), 'closed');
        await holdsSoon(() => expectRun(stack, former, 'refused'), PATIENCE_MS);
      };
    },
  },
  {
    names: /^answer-key$/,
    replace: async ({ stack }) => {
      const { answerSigning, answerVerifying } = stack.configuration.keys;
      const sign = () => new AnswerSigner(createPrivateKey(readFileSync(answerSigning))).sign({ verb: 'skip' });
      const former = sign();
      await run(stack, 'secrets rotate answer-key');
      return async () => expect([former, sign()].map((answer) => new AnswerVerifier(answerVerifying).isSigned(answer))).toEqual([false, true]);
    },
  },
  {
    names: /^admin-token$/,
    replace: async ({ stack }) => {
      const [{ url, token }, { tokenFile }] = [stack.api, stack.configuration];
      // As `holdfast up` does without the file.
      rmSync(tokenFile);
      await ensureAdminToken(stack.places);
      Object.assign(stack.api, { token: readFileSync(tokenFile, 'utf8').trim() });
      await run(stack, 'tokens revoke admin');
      return async () => expect((await new TestApi(url, token).get('/clusters')).status).toBe(401);
    },
  },
  {
    names: /^host\//,
    replace: async ({ stack, site }) => {
      const [containers, ledger, keyFile] = [site.containers!, new HostLedger(stack.store), join(stack.configuration.home, 'tried-key')];
      const logIn = (address: string, key: string): Promise<unknown> => {
        writeFileSync(keyFile, key, { mode: 0o600 });
        return execute('ssh', ['-F', '/dev/null', ...SSH_OPTIONS, '-i', keyFile, `root@${address}`, 'true']);
      };
      const hostKeysOf = async (address: string): Promise<string[]> => (await execute('ssh-keyscan', [address])).stdout.match(/ AAAA\S+/g) ?? [];
      const rotate = async ({ id, address }: { id: string; address: string }): Promise<string[]> => {
        const hostKeys = await hostKeysOf(address);
        // A supplied key is removed only if a person has another.
        await containers.inside(address, 'sh', '-c', 'printf "\\nssh-ed25519 AAAA person\\n" >> ~root/.ssh/authorized_keys');
        expect(await stack.api.post(`/hosts/${id}/rotate-keys`, { suppliedKey: 'remove', hostKey: true })).toMatchObject({ status: 200 });
        return hostKeys;
      };
      const former = await ledger.registered();
      const formerHostKeys = (await Promise.all(former.map(rotate))).flat();
      return async () => {
        for (const { address, keyReference, fingerprint } of await ledger.registered()) {
          await logIn(address, await stack.secrets.get(keyReference));
          await expect(logIn(address, containers.privateKey)).rejects.toThrow('Permission denied');
          expect(new Set((await hostKeysOf(address)).map((key) => formerHostKeys.includes(key)))).toEqual(new Set([false]));
          expect(former.map((host) => host.fingerprint)).not.toContain(fingerprint);
        }
      };
    },
  },
];
