import { expect } from '@jest/globals';
import type { Json } from '../../support/api-client.js';
import { run } from '../../support/backups.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { hasOnePrimary, type Chapter } from '../chapter.js';
import type { Life } from '../life.js';
import { NAME, OperationFailed, PATIENCE_MS } from '../operator.js';
import { windowIn } from './beginning.js';

export const DRILLS: readonly Chapter[] = [
  {
    name: 'drills',
    operations: ['drill-switchover', 'drill-failover'],
    isIn: hasOnePrimary,
    run: async (life) => {
      for (const drill of ['switchover', 'failover'] as const) {
        const before = await life.primary();
        const { id } = await life.operator.run(`drill-${drill}`);
        expect((await life.primary()).id).not.toBe(before.id);
        await life.expectWhole();
        await expectReported(life, drill, id);
      }
      const printed = await run(life.stack, `drills report ${NAME} --since 1d`);
      expect(printed).toMatch(/switchover succeeded.*\n +DrillCompleted, version \d+ of cluster-[^]*failover succeeded/);
    },
  },
  {
    name: 'recurring-drill',
    operations: [],
    isIn: (journey) => journey.name === 'valkey',
    run: async ({ operator }) => {
      const { day, time } = (await operator.get('/schedule')).window;
      await operator.send('PUT', '/window', { ...windowIn(-0.1), drills: ['switchover'] });
      const drill = async (): Promise<Json> => (await operator.get('/schedule')).items.at(-1);
      await holdsSoon(async () => expect(await drill()).toMatchObject({ kind: 'drill-switchover', origin: 'auto-drill', state: 'started' }), PATIENCE_MS);
      const operation = await operator.ended((await drill()).id);
      if (operation.state !== 'succeeded') throw new OperationFailed(operation);
      expect((await operator.get()).drills.switchover.operationId).toBe(operation.id);
      await operator.send('PUT', '/window', { day, time, drills: [] });
    },
  },
];

/** The cluster, the next plan and the report have the same time. A probe that was killed with its worker has measured nothing, and must say so. */
const expectReported = async (life: Life, drill: 'switchover' | 'failover', operationId: string): Promise<void> => {
  const report = await life.operator.get('/availability');
  const outages = report.outages.filter(({ operationIds }) => operationIds.includes(operationId));
  const measured = (await life.cluster()).drills?.[drill];
  if (life.operator.wasInterrupted(operationId) && measured?.operationId !== operationId) {
    expect(report.drills.at(-1)).toMatchObject({ operationId, outcome: 'succeeded', problem: expect.stringContaining('interrupted') });
    return expect(outages).not.toEqual([]);
  }
  const durationMs = measured?.durationMs;
  expect(report.drills.at(-1)).toMatchObject({ operationId, drill, outcome: 'succeeded', durationMs });
  expect(outages.reduce((sum: number, outage: Json) => sum + outage.durationMs, 0)).toBe(durationMs);
  expect(outages[0]).toMatchObject({ source: 'probe', isPlanned: true, events: [{ type: 'DrillCompleted' }] });
  expect((await life.operator.send('POST', '/plans', { operation: `drill-${drill}` })).plan.expectedWritePauseMs).toBe(durationMs);
};
