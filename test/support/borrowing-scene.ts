import { expect } from '@jest/globals';
import type { ExistingCluster } from '@holdfast/domain';
import { eventually } from './api-client.js';
import { provenBackups } from './backups.js';
import { clientUrl } from './client-url.js';
import { holdsSoon } from './holds-soon.js';
import { SOON_MS, UpgradeScene } from './major-upgrade-scene.js';
import { clusterIsAsFactsSay } from './mode-truth.js';
import { askerOf } from './servers/index.js';
import type { TestStack } from './test-stack.js';

const CONSENT = { allowSingleCopy: true };
const NO_CONSENT = { code: 'single-copy' };

/** Restores and upgrades of a cluster of three nodes on borrowed servers. */
export class BorrowingScene extends UpgradeScene {
  constructor(
    private readonly installation: TestStack,
    name: string,
    version: string,
  ) {
    super(installation, name, version);
  }

  /** Returns the operation's id. The watcher may hold the lock for a moment. */
  beginRestore(path: '' | '/revert' | '/accept', input: object = {}): Promise<string> {
    const { installation, name } = this;
    const request = () => installation.api.accepted('POST', `/clusters/${name}/restore-in-place${path}`, { confirm: name, ...input });
    return eventually(`restore-in-place${path} is accepted`, 30_000, request);
  }

  /** Waits until the watcher has added what is missing, and the cluster is idle and healthy. */
  async has(serving: number, standby: number): Promise<ExistingCluster> {
    await holdsSoon(async () => {
      const { health, operation, nodes, aside } = (await this.installation.api.get(`/clusters/${this.name}`)).body;
      const steps = operation && (await this.installation.api.get(`/operations/${String(operation['id'])}`)).body['steps'];
      const busy = steps?.filter((step) => String(step['status']) === 'running');
      expect({ health, busy, counts: [nodes.length, aside?.['nodes'].length ?? 0] }).toEqual({ health: { state: 'healthy' }, counts: [serving, standby] });
    }, 1.5 * SOON_MS);
    const cluster = await this.cluster();
    expect([cluster.unconfirmed, cluster.borrowing?.nodes]).toEqual([undefined, standby === 0 ? undefined : 3]);
    if (cluster.upgrade === undefined) await clusterIsAsFactsSay(this.installation, this.name);
    return cluster;
  }

  /** Writes a row, and returns all rows. */
  async write(id: number): Promise<number[]> {
    const { body } = await this.installation.api.get(`/clusters/${this.name}/credentials`);
    const rows = await askerOf(String(body['engine'])).connect(clientUrl(body), 'kept');
    try {
      await rows.prepare();
      await rows.write(id);
      return (await rows.idsFrom(1)).map(Number).sort();
    } finally {
      rows.close();
    }
  }

  /** Returns the input of a restore, whose backup has row 1 and lacks row 2. */
  async backUp(repository: object): Promise<object> {
    await this.write(1);
    expect((await this.installation.api.request('PUT', `/clusters/${this.name}/backup-repository`, repository)).body).toHaveProperty('repositories');
    const { items } = await provenBackups(this.installation, this.name, 1);
    await this.write(2);
    return { backup: items[0]?.id, borrowServers: true, ...CONSENT };
  }

  /** Follows a restore of that backup. */
  async revertsAndAccepts(): Promise<void> {
    await this.has(2, 1);
    expect(await this.write(3)).toEqual([1, 3]);
    const { body } = await this.installation.api.post(`/clusters/${this.name}/restore-in-place/revert`, { confirm: this.name });
    expect(body).toMatchObject(NO_CONSENT);
    await this.succeeded(await this.beginRestore('/revert', CONSENT));
    await this.has(2, 1);
    expect(await this.write(4)).toEqual([1, 2, 4]);
    await this.succeeded(await this.beginRestore('/accept'));
    await this.has(3, 0);
  }

  async upgradesAndRollsBack(): Promise<void> {
    const { version } = await this.cluster();
    await this.losesNothing(async () => {
      await this.run('upgrade', { borrowServers: true, ...CONSENT });
      expect((await this.has(2, 1)).aside?.version).toBe(version);
      expect(await this.ask('roll-back')).toMatchObject(NO_CONSENT);
      await this.run('roll-back', CONSENT);
      expect((await this.has(2, 1)).version).toBe(version);
      await this.run('finish');
      await this.has(3, 0);
    });
  }
}
