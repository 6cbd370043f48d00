import { keepingConnections } from '@holdfast/infra/networks';
import { withKeptSession } from '../../../../engines/src/postgresql/kept-session.js';
import { oneRow, type ConnectOptions, type Session } from '../../../../engines/src/postgresql/sql.js';
import { holdsSoon } from '../../../support/holds-soon.js';
import { ask, type Context, TEST_TIMEOUT_MS } from './engine-postgresql.context.js';
import { deploy, type MakeEngineHarness } from '../engine.harness.js';

export const keptSessions = (name: string, make: MakeEngineHarness): void => {
  describe(`${name}: a kept session`, () => {
    const context = {} as Context;
    beforeAll(async () => {
      const harness = await make();
      Object.assign(context, { harness, cluster: await deploy(harness, 'kept', 0) });
    }, TEST_TIMEOUT_MS);
    afterAll(() => context.harness.destroy(), TEST_TIMEOUT_MS);

    const pidOf = async (from = '', limits: ConnectOptions = {}): Promise<number> => {
      const read = (session: Session): Promise<{ pid: number }> => oneRow(session, `select pg_backend_pid() as pid ${from}`);
      return (await withKeptSession(context.cluster.primary, context.harness.credentials.superuser, read, limits)).pid;
    };

    it(
      'serves one activity, one piece of work at a time',
      async () => {
        const pid = await keepingConnections(async () => {
          const first = await pidOf();
          const [second, beside] = await Promise.all([pidOf(), pidOf()]);
          expect([second === first, beside === first]).toEqual([true, false]);
          return first;
        });
        await holdsSoon(async () => expect(await ask(context.cluster.primary, `select pid from pg_stat_activity where pid = ${pid}`)).toEqual([]));
      },
      TEST_TIMEOUT_MS,
    );

    it(
      'is replaced if the server has ended it, and closed after a failure',
      () =>
        keepingConnections(async () => {
          const ended = await pidOf();
          process.kill(ended, 'SIGTERM');
          const next = await pidOf('from pg_sleep(0.2)');
          expect(next).not.toBe(ended);
          await expect(pidOf('from nothing')).rejects.toMatchObject({ code: '42P01' });
          expect(await pidOf()).not.toBe(next);
        }),
      TEST_TIMEOUT_MS,
    );

    it(
      'has the timeout of its present caller',
      () =>
        keepingConnections(async () => {
          await pidOf('', { queryTimeoutMs: 60_000 });
          await expect(pidOf('from pg_sleep(5)', { queryTimeoutMs: 100 })).rejects.toMatchObject({ name: 'NodeNotAnswering' });
        }),
      TEST_TIMEOUT_MS,
    );
  });
};
