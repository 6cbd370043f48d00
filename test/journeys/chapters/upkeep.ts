import { expect } from '@jest/globals';
import { logsIn } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { holdsSoon } from '../../support/holds-soon.js';
import { leftovers } from '../../support/leftovers.js';
import { downtimeOf, isOfPeers, isOnServers, type Chapter } from '../chapter.js';
import { OperationFailed, PATIENCE_MS } from '../operator.js';
import { windowIn } from './beginning.js';

export const UPKEEP: readonly Chapter[] = [
  {
    name: 'reboot',
    operations: ['reboot-node', 'reboot-cluster'],
    run: async (life) => {
      await life.operator.run('reboot-node', downtimeOf(life.journey), { node: (await life.primary()).name });
      await life.expectWhole();
      await life.operator.run('reboot-cluster', downtimeOf(life.journey));
    },
  },
  {
    name: 'stop',
    operations: ['stop-cluster', 'start-cluster', 'repair-cluster'],
    run: async (life) => {
      const { operator, journey, stack } = life;
      await operator.run('stop-cluster');
      // On other clusters, the services that ship logs and remove preserved data keep running.
      if (isOfPeers(journey)) for (const { id } of (await life.cluster()).nodes) expect((await leftovers(stack, id)).processes).toEqual([]);
      expect((await operator.request('repair-cluster', {}, {})).body).toMatchObject({ code: 'cluster-stopped' });
      await operator.run('start-cluster');
      await operator.run('repair-cluster', isOfPeers(journey) ? { rebalance: true } : {});
      if (logsIn(traitsOf(journey.engine).memberChecks?.[journey.mode])) await operator.run('repair-cluster', { healthCheck: true });
    },
  },
  {
    name: 'resize',
    operations: ['resize-cluster'],
    isIn: (journey) => !isOnServers(journey),
    run: async (life) => {
      const plan = (await life.cluster()).plan === 'SMALL-1C-1G' ? 'SMALL-1C-2G' : 'LARGE-4C-8G';
      await life.compare(await life.operator.run('resize-cluster', { plan, ...downtimeOf(life.journey) }), [/^cluster\/plan$/, new RegExp(plan)]);
      expect((await life.cluster()).nodes.filter((node) => node.plan !== plan)).toEqual([]);
    },
  },
  {
    name: 'retune',
    operations: ['retune-cluster'],
    isIn: isOnServers,
    run: async ({ operator }) => {
      await operator.run('retune-cluster');
      expect((await operator.get('/tuning')).outdated).toBeFalsy();
    },
  },
  {
    name: 'update',
    operations: ['update-cluster'],
    run: async ({ operator, journey }) => {
      const { day, time, autoUpdate } = (await operator.get('/schedule')).window;
      const asked = await operator.request('update-cluster', { ...downtimeOf(journey), inWindow: true }, {});
      expect(asked).toMatchObject({ status: 202 });
      const scheduled = async () => (await operator.get('/schedule')).items.find(({ id }) => id === asked.body.operation.id);
      expect(await scheduled()).toMatchObject({ kind: 'update-cluster', state: 'waiting' });
      await operator.send('PUT', '/window', windowIn(-0.1));
      await holdsSoon(async () => expect(await scheduled()).toMatchObject({ state: 'started' }), PATIENCE_MS);
      const operation = await operator.ended((await scheduled()).id);
      if (operation.state !== 'succeeded') throw new OperationFailed(operation);
      await operator.send('PUT', '/window', { day, time, autoUpdate });
    },
  },
  {
    name: 'recurring-reboot',
    operations: [],
    isIn: (journey) => journey.name === 'valkey',
    run: async ({ operator, journey }) => {
      const { day, time } = (await operator.get('/schedule')).window;
      await operator.send('PUT', '/window', { ...windowIn(-0.1), autoReboot: 'allowDowntime' in downtimeOf(journey) ? 'with-downtime' : 'on' });
      const reboot = async () => (await operator.get('/schedule')).items.at(-1);
      await holdsSoon(async () => expect(await reboot()).toMatchObject({ origin: 'auto-reboot', state: 'started' }), PATIENCE_MS);
      const operation = await operator.ended((await reboot()).id);
      if (operation.state !== 'succeeded') throw new OperationFailed(operation);
      expect(Date.parse((await operator.get('/schedule')).window.nextRebootAt)).toBeGreaterThan(Date.now());
      await operator.send('PUT', '/window', { day, time, autoReboot: 'off' });
    },
  },
];
