// Changes the keys of the installation on this host. infra/src/secrets/rotation.ts has the steps that all keys share.
import { randomUUID } from 'node:crypto';
import type { InstallationKey } from '@holdfast/domain';
import { Sealer } from '@holdfast/infra/audit';
import type { Configuration } from '@holdfast/infra/configuration';
import {
  addMasterKey,
  MasterKeys,
  RotationRefused,
  useNextKey,
  withKeysLocked,
  type ChangeOptions,
  type MovedSecrets,
  type NextKey,
} from '@holdfast/infra/secrets';
import type { Storage } from '@holdfast/infra/storage';
import { refused } from '../system/own-backup.js';
import { addAnswerKey } from './answer-key.js';
import { addPayloadKey, retirePayloadKeys } from './payload-key.js';

export interface KeyOptions {
  /** How long to wait for running processes. */
  readonly waitMs: number;
  readonly reason: string;
  readonly keepIn?: string | undefined;
}

export type AddedKey = Pick<NextKey, 'keyId' | 'resumed' | 'files'>;
export type Rotation = AddedKey & Partial<MovedSecrets>;

/** Both methods throw CliFailure. */
export interface KeyChanges {
  rotate(key: InstallationKey, options: KeyOptions): Promise<Rotation>;
  /** Returns the ids of the payload keys that are no longer accepted. */
  retire(options: KeyOptions): Promise<{ readonly retired: readonly string[] }>;
}

export class KeyWork implements KeyChanges {
  constructor(
    private readonly configuration: Configuration,
    private readonly storage: Storage,
  ) {}

  /** Only adds the key to this host's files, from where it can be copied before `rotate`. */
  add(key: InstallationKey): Promise<AddedKey> {
    return this.locked(async () => addedOf(await this.nextKey(key)));
  }

  /** With a `keyId`, no other key is put to use. */
  rotate(key: InstallationKey, options: KeyOptions & { readonly keyId?: string }): Promise<Rotation> {
    return this.locked(async () => {
      const next = await this.nextKey(key, options.keepIn);
      if (next.keyId !== (options.keyId ?? next.keyId)) {
        throw refused('key-file-outdated', `The key ${options.keyId} is no longer the next one, so the old key is still in use. Repeat the command.`);
      }
      return { ...addedOf(next), ...(await useNextKey(this.storage, key, next, changeOptionsOf(options))) };
    });
  }

  retire(options: KeyOptions): Promise<{ readonly retired: readonly string[] }> {
    return this.locked(async () => ({ retired: await retirePayloadKeys(this.storage, this.configuration.keys.codec, changeOptionsOf(options)) }));
  }

  private async nextKey(key: InstallationKey, keepIn?: string): Promise<NextKey> {
    const { configuration, storage } = this;
    switch (key) {
      case 'payload-key':
        return addPayloadKey(storage.pool, configuration.keys.codec);
      case 'answer-key':
        return addAnswerKey(storage.pool, configuration.keys);
      case 'master-key': {
        const next = await addMasterKey(storage.pool, configuration, keepIn);
        const sealer = new Sealer(storage, configuration, await MasterKeys.load(configuration));
        // Workers do the same, before they seal anything else.
        return { ...next, finish: async () => void (await sealer.handOver()) };
      }
      default:
        throw refused('malformed-command', `There is no key ${String(key)}. Expected master-key, payload-key or answer-key.`);
    }
  }

  private locked<T>(work: () => Promise<T>): Promise<T> {
    return withKeysLocked(this.storage.pool, work).catch((error: unknown) => {
      throw error instanceof RotationRefused ? refused(error.code, error.message) : error;
    });
  }
}

const addedOf = ({ keyId, resumed, files }: NextKey): AddedKey => ({ keyId, resumed, files });

const changeOptionsOf = ({ waitMs, reason }: KeyOptions): ChangeOptions => ({ waitMs, meta: { actor: 'system:secrets', reason, correlationId: randomUUID() } });
