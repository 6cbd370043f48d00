import { spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { chmodSync, existsSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { holdingsStream } from '@holdfast/domain';
import { readConfiguration } from '@holdfast/infra/configuration';
import { openStorage } from '@holdfast/infra/storage';
import { REPOSITORY } from '../../../services/cli/src/context.js';
import { EventStorePart } from '../../../services/cli/src/stack/parts.js';
import { isolatedEnvironment, stackPlaces } from '../../../services/cli/src/stack/stack-places.js';
import { freePorts } from '../../support/free-ports.js';

it('reset refuses while a cloud bills for a cluster, also when Holdfast is down', async () => {
  const home = mkdtempSync(join(tmpdir(), 'holdfast-reset-'));
  chmodSync(home, 0o755);
  const [api, temporal, temporalUi, eventStore] = (await freePorts(4)) as [number, number, number, number];
  const own = { HOLDFAST_CONFIG_DIR: join(home, 'no-contexts'), DOCKER_HOST: `unix://${home}/no-docker` };
  const env = { ...isolatedEnvironment(home, { api, temporal, temporalUi, eventStore }), ...own };
  const part = new EventStorePart(stackPlaces(env, REPOSITORY));
  const reset = (...more: string[]) =>
    spawnSync(process.execPath, [join(REPOSITORY, 'services/cli/dist/main.js'), 'reset', '--yes', ...more], { env, encoding: 'utf8' });
  try {
    await part.start();
    const storage = openStorage(readConfiguration(env, REPOSITORY), { maxConnections: 2 });
    await storage.migrate();
    const ordered = { type: 'CloudMachineOrdered', data: { provider: 'hetzner' }, meta: { actor: 'test', correlationId: 'test' } };
    await storage.store.append(holdingsStream('cl-1'), 'any', [{ id: randomUUID(), schemaVersion: 1, ...ordered }]);
    await storage.close();
    await part.stop();
    expect([reset().stderr, existsSync(join(home, 'event-store'))]).toEqual([expect.stringContaining('cl-1 (hetzner)'), true]);
    // Only root can give the home to another user.
    if (process.getuid?.() === 0) {
      const { uid, gid } = statSync(join(home, 'event-store'));
      await part.start();
      expect([uid === 0, spawnSync('chown', ['-R', `${uid}:${gid}`, home]).status]).toEqual([false, 0]);
      expect([reset().stderr, (await part.status()).state]).toEqual([expect.stringContaining('cl-1 (hetzner)'), 'running']);
    }
    expect([reset('--leave-clouds').status, existsSync(join(home, 'event-store'))]).toEqual([0, false]);
  } finally {
    await part.kill();
    rmSync(home, { recursive: true, force: true });
  }
}, 180_000);
