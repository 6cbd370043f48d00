import { expect } from '@jest/globals';
import { addressPlaceOf, holderOf, replicasOf, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import { connectedTo } from '../../peers/deployed-peers.js';
import { subjectOf } from '../../peers/subjects.js';
import { run } from '../../support/backups.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { allows, hasOnePrimary, hasReplicas, isOnServers, isPostgresql, isSql, type Chapter } from '../chapter.js';
import type { Life } from '../life.js';
import { NAME, OperationFailed, PATIENCE_MS } from '../operator.js';

export const LOSSES: readonly Chapter[] = [
  {
    name: 'failover',
    operations: ['fail-over-cluster', 'repair-cluster', 'inspect-node', 'end-inspection'],
    isIn: hasReplicas,
    run: async (life) => {
      const old = await life.primary();
      // Among equals, the first replica would take over.
      const [shunned, ...others] = hasOnePrimary(life.journey) ? replicasOf(await life.cluster()) : [];
      if (others.length > 0) await life.operator.run('set-priority', { to: 'never' }, { node: shunned.name });
      if (hasOnePrimary(life.journey)) await expectPause(life, old);
      const written = await life.application.nextWrite();
      // Valkey and Redis acknowledge a write before a replica has it.
      const boot = await (isSql(life.journey) ? life.site.crash(old) : life.withoutWriters(() => life.site.crash(old)));
      await heals(life, ({ nodes }) => expect(nodes.find(({ id }) => id === old.id)?.role).not.toBe(old.role));
      await boot();
      await life.operator.run('repair-cluster');
      // A host may still be booting during that repair.
      await life.settle();
      if (hasOnePrimary(life.journey)) await holdsSoon(() => expectOutageReported(life, old.name), PATIENCE_MS);
      if (others.length > 0) {
        expect(others.map(({ name }) => name)).toContain((await life.primary()).name);
        await life.operator.run('set-priority', { to: 'normal' }, { node: shunned.name });
      }
      // MySQL and MariaDB preserve data only if the crash happened to leave a transaction that no replica has.
      if (!isPostgresql(life.journey)) return;
      await life.operator.run('inspect-node', {}, { node: old.name });
      const { inspectionPort } = (await life.cluster()).nodes.find(({ id }) => id === old.id)!;
      expect(await life.rowsAt(`${old.address}:${inspectionPort}`)).toContain(written);
      await life.operator.run('end-inspection', {}, { node: old.name });
    },
  },
  {
    name: 'lose-endpoint',
    operations: ['replace-endpoint'],
    isIn: isOnServers,
    run: async (life) => {
      const [holder, addressOn] = [await life.replica(), addressPlaceOf(await life.cluster())];
      if (holderOf(await life.cluster())?.id !== holder.id) await life.operator.run('move-endpoint', { to: holder.name });
      await life.settle();
      await expectPause(life, holder);
      const boot = await life.site.crash(holder);
      await heals(life, (cluster) => expect(holderOf(cluster)?.id).not.toBe(holder.id));
      await boot();
      await life.operator.run('repair-cluster');
      await life.settle();
      await life.operator.run('move-endpoint', { addressOn });
    },
  },
  {
    name: 'lose-node',
    operations: ['add-node', 'remove-node'],
    isIn: (journey) => allows(journey, 'replace'),
    run: async (life) => {
      if (life.journey.engine === 'kafka') await dropTopicWithOneReplica(life);
      const lost = await life.replica();
      await life.site.lose(lost);
      await holdsSoon(async () => expect((await life.operator.get()).health).toMatchObject({ state: 'degraded' }), PATIENCE_MS);
      await life.application.nextWrite();
      if (hasOnePrimary(life.journey)) await removeLost(life, lost);
      await life.operator.run('add-node', hasOnePrimary(life.journey) ? {} : { replace: lost.name });
      expect((await life.cluster()).nodes.map(({ id }) => id)).not.toContain(lost.id);
    },
  },
];

/** What `heals` then shows is what was foreseen. */
const expectPause = async ({ stack }: Life, { name }: ClusterNode): Promise<void> =>
  expect(await run(stack, `what-if server ${name}`)).toMatch(new RegExp(`${NAME}: writes pause for about \\d+ s; .*; needs nobody`));

/** Without any command, the cluster becomes as expected and takes writes again. */
const heals = async (life: Life, expectation: (cluster: ExistingCluster) => void): Promise<void> => {
  await holdsSoon(async () => expectation(await life.cluster()), 2 * PATIENCE_MS);
  await life.application.nextWrite();
};

/** Holdfast replaces no node that had a partition's only replica. */
const dropTopicWithOneReplica = async (life: Life): Promise<void> => {
  await connectedTo(life.stack, await subjectOf('kafka'), NAME, (client) => client.drop('inv_single'));
  life.dropped.push(/inv_single/);
};

const removeLost = async ({ operator }: Life, { name }: ClusterNode): Promise<void> => {
  const id = await operator.begin('remove-node', { lost: true }, { node: name });
  const operation = await operator.ended(id);
  if (operation.state !== 'succeeded') throw new OperationFailed(operation);
};

/** The report ties the crash to its failover, and the outage has ended. The watcher records a recovery only after some seconds. */
const expectOutageReported = async ({ operator }: Life, primary: string): Promise<void> => {
  const { outages, until } = await operator.get('/availability');
  const outage = outages.findLast(({ operationIds }) => operationIds.some((id: string) => id.startsWith('fail-over-cluster.')));
  expect(outage).toMatchObject({ isPlanned: false, cause: expect.stringContaining(primary) });
  expect(outage.events.map(({ type }) => type)).toEqual(expect.arrayContaining(['NodeUnhealthy', 'StepCompleted']));
  expect(outages.filter(({ to }) => to === until)).toEqual([]);
};
