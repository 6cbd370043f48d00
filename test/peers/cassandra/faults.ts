import { expect, jest } from '@jest/globals';
import { WorkerStopping, type PeerNode } from '@holdfast/domain';
import { holdsSoon } from '../../support/holds-soon.js';
import { folderRepository } from '../../support/repositories.js';
import type { PeersContext } from '../peers.contract.js';
import { STOP_MS, type PeersScene } from '../peers.scene.js';
import { cql } from './cql.js';

const NOTICED_MS = 180_000;

/** Begins or continues the founder's decommission, as a worker that stops once it has to wait for the streams. */
const leaveWhileStreaming = async (scene: PeersScene): Promise<void> => {
  const worker = new AbortController();
  const wait = { signal: worker.signal, onProgress: (awaited: string) => awaited.includes('streaming') && worker.abort(new WorkerStopping()) };
  await expect(scene.driver.decommission(scene.member(), scene.peers, wait)).rejects.toThrow(WorkerStopping);
};

/** The contract's removal of the founder then finishes this one. */
export const afterAdding = ({ scene, check, change }: PeersContext): void => {
  check('refuses a removal for which another node has no room, but not the undo of a join', async () => {
    const [leaving, { name, machine }] = [scene.member(), scene.member(1)];
    // Local machines share one disk, which cannot be filled.
    const full = { ...(await machine.metrics()), diskFreeBytes: 1024 };
    const metrics = jest.spyOn(machine, 'metrics').mockResolvedValue(full);
    try {
      expect(await scene.driver.whyUnsafeToRemove(leaving, scene.peers)).toMatch(new RegExp(`^${name} needs about [\\d.]+ Mi?B for its share`));
      expect(await scene.driver.whyUnsafeToRemove({ ...leaving, isJoining: true }, scene.peers)).toBeUndefined();
    } finally {
      metrics.mockRestore();
    }
  });

  change('keeps a node whose decommission hangs on a frozen receiver, says why, and refuses to grow meanwhile', async () => {
    const [leaving, frozen] = [scene.member(), scene.member(-1)];
    const [before, { pid }] = [await leaving.machine.serviceStatus(scene.service), await frozen.machine.serviceStatus(scene.service)];
    await leaveWhileStreaming(scene);
    process.kill(Number(pid), 'SIGSTOP');
    try {
      await holdsSoon(async () => expect(await scene.driver.whyUnsafeToAdd?.(scene.peers)).toMatch(/is still leaving/), NOTICED_MS);
      const stuck = { data: 'degraded', detail: expect.stringContaining(`${frozen.machine.address} is down`) };
      await holdsSoon(async () => expect(await scene.health(leaving)).toMatchObject(stuck), NOTICED_MS);
      await leaveWhileStreaming(scene);
      expect(await scene.driver.whyUnsafeToRemove(leaving, scene.peers)).toContain(`${frozen.name} is down, so its data cannot be moved`);
      expect(await leaving.machine.serviceStatus(scene.service)).toEqual(before);
    } finally {
      process.kill(Number(pid), 'SIGCONT');
    }
    await holdsSoon(async () => expect(await scene.driver.whyUnsafeToRemove(leaving, scene.peers)).toBeUndefined(), NOTICED_MS);
  });
};

export const whileLost = ({ scene, check }: PeersContext): void => {
  check('says what a second node’s stop or removal would cost', async () => {
    expect(await scene.driver.whyUnsafeToStop(scene.member(), scene.peers)).toMatch(/app.* would have no QUORUM/);
    expect(await scene.driver.whyUnsafeToRemove(scene.member(), scene.peers)).toContain('replication factor of 3, and only 2 of the nodes would remain');
  });

  check('reports a repair that failed for lack of the killed node', async () => {
    await scene.member().machine.exec({ argv: ['sh', 'nodetool.sh', 'repair', '--full', 'system_distributed'], timeoutMs: NOTICED_MS });
    expect(JSON.stringify(await scene.health(scene.member()))).toMatch(/last repair of .*system_distributed.* failed/);
  });
};

const warningsOf = async (scene: PeersScene): Promise<string> => {
  const health = await scene.health(scene.member());
  if (!health.reachable) throw new Error(health.problem);
  return health.warnings.join();
};

export const afterReplacing = ({ scene, check }: PeersContext): void => {
  check('has repeated the repair that failed for lack of the killed node', async () => expect(await warningsOf(scene)).toBe(''));

  check('keeps a copy of every system keyspace when two nodes are lost, which their replacements need', async () => {
    const query = "SELECT * FROM system_schema.keyspaces WHERE keyspace_name IN ('system_auth', 'system_distributed', 'system_traces')";
    const rows = await cql(scene, scene.credentials.superuser, query);
    expect(rows.filter((row) => Number((row['replication'] as Record<string, string>)['replication_factor']) > 2)).toHaveLength(3);
  });
};

export const spoiling = ({ scene, check, change, writes }: PeersContext): void => {
  check('repairs on its own schedule', async () => {
    const since = Date.now();
    await Promise.all(scene.members.map((node) => scene.driver.configure(node, { parameters: { repair_interval: '10s' } }, scene.credentials)));
    await holdsSoon(async () => {
      const repairs = await cql(scene, scene.credentials.superuser, 'SELECT * FROM system_distributed.parent_repair_history');
      expect(repairs.some((row) => row['keyspace_name'] === 'app' && Number(row['started_at']) > since && row['successful_ranges'] !== null)).toBe(true);
    }, NOTICED_MS);
  });

  change('warns of failed and overdue repairs while a node is down', async () => {
    await scene.driver.stop(scene.member(-1), scene.credentials, STOP_MS);
    await scene.member().machine.exec({ argv: ['sh', 'nodetool.sh', 'repair', '--full', 'app'], timeoutMs: NOTICED_MS });
    await holdsSoon(async () => expect(await warningsOf(scene)).toMatch(/overdue.*last repair of .*app.* failed/), NOTICED_MS);
  });

  check('keeps a node down that was away for longer than deletions are remembered', async () => {
    const node = scene.member(-1);
    await node.machine.run({ argv: ['find', 'data', '-exec', 'touch', '-d', '11 days ago', '{}', '+'], timeoutMs: STOP_MS });
    await expect(scene.start(node)).rejects.toThrow(/not run for ten days/);
    await expect(node.machine.run({ argv: ['sh', 'start-server.sh'], timeoutMs: STOP_MS })).rejects.toThrow(/not run for ten days/);
  });

  check('takes a backup while a node is down, and finds a damaged SSTable in it', async () => {
    const damage = `sh nodetool.sh flush app && for file in data/data/app/${writes.name}-*/*-Data.db; do printf damage | dd of="$file" bs=1 seek=8 conv=notrunc; done`;
    await scene.member().machine.run({ argv: ['sh', '-c', `sh nodetool.sh disableautocompaction && ${damage}`], timeoutMs: NOTICED_MS });
    const [store, backups] = [await folderRepository(), scene.part('backups')];
    try {
      const job = await scene.backupJob(store);
      const backup = await backups.take({ ...job, prefix: 'base/damaged/' });
      await expect(backups.verify({ ...job, chain: [backup] })).rejects.toMatchObject({ name: 'BackupDamaged' });
    } finally {
      store.destroy();
    }
  });
};

/** A replacement that dies while it joins must leave no member behind, and must not take the lost one's place with it. */
const failsToReplace = async (scene: PeersScene, lost: PeerNode): Promise<void> => {
  const node = await scene.newMember();
  await scene.driver.start(node, scene.peers, { replaces: lost }, scene.wait());
  await holdsSoon(async () => expect(await scene.driver.whyUnsafeToAdd?.(scene.peers)).toMatch(/is still joining/), NOTICED_MS);
  await scene.kill(node);
  await scene.twice((peers, wait) => scene.driver.decommission(node, { ...peers, unreachable: [lost] }, wait));
  scene.leaveOut(node);
  expect(await scene.driver.whyUnsafeToAdd?.(scene.peers)).toContain(`${lost.machine.address} is down`);
};

/** The second node must have all rows and logins, since it is all that remains. */
export const growsAndLosesItsFounder = async (scene: PeersScene): Promise<void> => {
  const read = (): Promise<number[]> => scene.connected((client) => client.read('kept'));
  const [founder, before] = [scene.member(), await read()];
  scene.mode = 'multi-primary';
  await scene.add();
  await scene.driver.stop(founder, scene.credentials, STOP_MS);
  scene.leaveOut(founder);
  await failsToReplace(scene, founder);
  await scene.twice((peers, wait) => scene.driver.forget(founder, peers, wait));
  await scene.settled();
  await cql(scene, scene.credentials.application, "ALTER KEYSPACE app WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 1}");
  expect(await read()).toEqual(before);
};
