import type { EngineNode } from '@holdfast/domain';
import { allNodes, type Context, TEST_TIMEOUT_MS } from './engine.contract-context.js';
import { never, PATIENCE_MS } from './engine.harness.js';

const NOTHING_TO_SAY = { restartNeeded: [], changedPasswords: [] };

export const configuring = (context: Context): void => {
  it(
    'takes a parameter over while it serves, keeps it over a restart, and goes back to the value before',
    async () => {
      const { engine, credentials, parameter } = context.harness;
      const { name, value } = parameter;
      const [replica] = context.cluster.replicas as [EngineNode];
      const before = await Promise.all(allNodes(context).map((node) => parameter.read(node)));
      expect(before).not.toContain(value);
      for (const node of [...allNodes(context), ...allNodes(context)]) expect(await engine.configure(node, { parameters: { [name]: value } }, credentials)).toEqual(NOTHING_TO_SAY);
      await engine.stop(replica, credentials, PATIENCE_MS);
      await engine.start(replica, credentials);
      await engine.waitUntilCaughtUp(replica, context.cluster.primary, credentials, never());
      for (const node of allNodes(context)) expect(await parameter.read(node)).toBe(value);
      for (const node of allNodes(context)) await engine.configure(node, { parameters: { [name]: null } }, credentials);
      expect(await Promise.all(allNodes(context).map((node) => parameter.read(node)))).toEqual(before);
    },
    TEST_TIMEOUT_MS,
  );

  it('refuses a parameter that there is not, and a value that the server does not take, and then has what it had', async () => {
    const { engine, credentials, parameter } = context.harness;
    const { primary } = context.cluster;
    const before = await parameter.read(primary);
    for (const parameters of [{ 'no-such-parameter': '1' }, { [parameter.name]: 'nonsense' }]) {
      await expect(engine.configure(primary, { parameters }, credentials)).rejects.toMatchObject({ name: 'ParameterRefused', nodeName: primary.name });
    }
    expect(await engine.configure(primary, { parameters: { [parameter.name]: null } }, credentials)).toEqual(NOTHING_TO_SAY);
    expect(await parameter.read(primary)).toBe(before);
  });
};
