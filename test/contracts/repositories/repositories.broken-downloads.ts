// Downloads through a network that resets its connections, and then refuses new ones for a while.
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { AttachedRepository, BackupRepositories, CommandResult, Machine, RepositoryAccess } from '@holdfast/domain';
import { holdsSoon } from '../../support/holds-soon.js';
import { startRelay, type TcpRelay } from '../../support/tcp-relay.js';

const [CUT_AT_BYTES, DELIVERED_BYTES] = [20_000_000, 12_000_000];
const AWAY_MS = 4_000;
const timeoutMs = 200_000;
const options = { signal: new AbortController().signal };

interface Scene {
  readonly repositories: BackupRepositories;
  readonly access: RepositoryAccess;
  /** Has the files `one` and `large`, of 30 MB. */
  readonly machine: Machine;
  readonly attached: AttachedRepository;
}

/** The same repository, which must be on loopback, through a relay. */
export const behindRelay = async (access: RepositoryAccess): Promise<{ relay: TcpRelay; access: RepositoryAccess }> => {
  const field = access.location.kind === 's3' ? 'endpoint' : 'url';
  const address = String(access.location[field]);
  const { port } = new URL(address);
  const relay = await startRelay(Number(port));
  return { relay, access: { ...access, location: { ...access.location, [field]: address.replace(`:${port}`, `:${relay.port}`) } } };
};

export const brokenDownloads = (scene: () => Scene, isBorg: boolean): void =>
  describe('a broken download', () => {
    let relay: TcpRelay, far: RepositoryAccess, through: AttachedRepository;

    beforeAll(async () => {
      ({ relay, access: far } = await behindRelay(scene().access));
      through = await scene().repositories.open(far).attach(scene().machine);
    });
    afterAll(async () => {
      await scene().repositories.open(far).detach(scene().machine);
      await relay.close();
    });

    it(`goes on behind the last byte${isBorg ? ', after Borg has read the beginning again' : ''}`, async () => {
      const { machine, attached } = scene();
      const object = await attached.put('broken/large', { argv: ['cat', 'large'] }, options);
      const sizeOf = (file: string): number => statSync(join(machine.dataDirectory, file)).size;
      let laterBytes = 0;
      const breakOnce = async (): Promise<void> => {
        const isDelivered = (): Promise<void> => holdsSoon(async () => expect(sizeOf('received')).toBeGreaterThan(DELIVERED_BYTES));
        await relay.failWhen((bytes) => bytes > CUT_AT_BYTES && isDelivered().then(() => true));
        await delay(AWAY_MS);
        expect(sizeOf('received')).toBeLessThan(object.bytes);
        relay.recover();
        // Only counts.
        void relay.failWhen((bytes) => (laterBytes = bytes) < 0);
      };
      await Promise.all([breakOnce(), through.get(object, { argv: ['sh', '-c', 'cat > received && cmp received large'] }, options)]);
      if (!isBorg) expect(laterBytes).toBeLessThan(object.bytes - DELIVERED_BYTES + 1_000_000);
    });

    it('waits for a repository that is away from the start only within long work', async () => {
      const { machine, attached } = scene();
      await machine.run({ argv: [attached.program, 'push', 'broken/one', 'one'], timeoutMs });
      const pull = (name: string, env: Record<string, string>): Promise<CommandResult> =>
        machine.exec({ argv: ['sh', '-c', '"$0" pull "$1" pulled && cmp pulled one', through.program, name], env, timeoutMs });
      const inWork = { HOLDFAST_WORK_BEGAN: join(machine.dataDirectory, 'one') };
      relay.recover();
      void relay.failWhen(() => true);
      const patient = pull('broken/one', inWork);
      expect((await pull('broken/one', {})).stderr).toMatch(/^repository-unreachable/);
      await delay(AWAY_MS);
      relay.recover();
      expect(await patient).toEqual({ exitCode: 0, stdout: '', stderr: '' });
      const began = performance.now();
      expect((await pull('broken/none', inWork)).stderr).toMatch(/^object-missing/);
      expect(performance.now() - began).toBeLessThan(55_000);
    });
  });
