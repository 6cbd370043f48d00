// The cluster sizes at which one node has the only vote.
import { afterAll, describe, expect } from '@jest/globals';
import { holdsSoon } from '../../support/holds-soon.js';
import { inOrder, STEP_MS } from '../in-order.js';
import { expectWhole } from '../peers.contract.js';
import { PeersScene, STOP_MS } from '../peers.scene.js';
import { Writes } from '../writes.js';
import { expectDamageFound, withJob } from './backups.specifics.js';
import { SUBJECT } from './client.js';
import { nodesWithShards, restOf } from './rest.js';

export const growing = (): void =>
  describe('a single node of opensearch that grows', () => {
    const [scene, writes] = [new PeersScene(SUBJECT, 'single'), new Writes('kept')];
    const context = { scene, writes, ...inOrder(() => scene.logs()) };
    const { check, change } = context;
    afterAll(() => scene.close(), STEP_MS);

    change('starts, and backs up and restores although it has no index', async () => {
      await scene.deploy(1);
      await withJob(scene, async (job) => scene.part('backups').restore({ ...job, chain: [await scene.part('backups').take({ ...job, prefix: 'base/a/' })] }));
      expect(await restOf(scene)('GET', '/_cat/indices?format=json&h=index')).toEqual([{ index: '.opendistro_security' }]);
    });

    change('is complete while it is yellow', async () => {
      await scene.connected((client) => writes.add(client, 10));
      await holdsSoon(async () => expect(await scene.health(scene.member())).toMatchObject({ data: 'complete', detail: expect.stringMatching(/^yellow/) }));
    });

    check('finds corrupt files in a backup', () => expectDamageFound(scene));

    change('gives up a node that never started, and gives the next one the replicas', async () => {
      scene.mode = 'multi-primary';
      await scene.remove(await scene.newMember());
      await scene.add();
      expect(await nodesWithShards(scene, 'kept')).toEqual(scene.members.map(({ name }) => name));
    });

    change('takes writes while its only voter restarts', async () => {
      const founder = scene.member();
      expect(await scene.driver.whyUnsafeToStop(founder, scene.peers)).toBeUndefined();
      await scene.twice((peers, wait) => scene.driver.prepareStop?.(founder, peers, wait));
      await scene.driver.stop(founder, scene.credentials, STOP_MS);
      await scene.connected((client) => writes.add(client, 5));
      await scene.start(founder);
      await expectWhole(context);
    });

    change('removes the founder while it is the only voter', async () => {
      await scene.driver.prepareStop?.(scene.member(1), scene.peers, scene.wait());
      await scene.driver.resume?.(scene.peers, scene.wait());
      await holdsSoon(async () => expect(await scene.health(scene.member())).toMatchObject({ isLeader: true }));
      expect(await scene.driver.whyUnsafeToRemove(scene.member(), scene.peers)).toContain('lower number_of_replicas to 0');
      await restOf(scene)('PUT', '/kept/_settings', { number_of_replicas: 0 });
      expect(await scene.driver.whyUnsafeToRemove(scene.member(), scene.peers)).toBeUndefined();
      await scene.remove(scene.member());
      await scene.connected((client) => writes.add(client, 5));
      await expectWhole(context);
    });
  });
