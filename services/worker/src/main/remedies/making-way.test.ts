import { expect, it } from '@jest/globals';
import { makeWay } from './making-way.js';

it('gives a new answer each time that a step is stuck again, and repeats the answer otherwise', async () => {
  const fact = (type: string, data = {}) => ({ id: '', type, data: { step: 'route', ...data }, meta: { actor: 'worker' }, at: new Date(0).toISOString() });
  const stuck = fact('OperationStuck', { undoing: false, answers: ['retry'] });
  const facts = [fact('PointOfNoReturnPassed'), fact('StepStarted')];
  const store = {
    now: async () => new Date(0),
    readOperationBounds: async () => [{ data: { plan: { steps: [] } } }],
    readStream: async () => facts,
    append: async (_: string, __: string, added: typeof facts) => facts.push(...added.filter(({ id }) => !facts.some((known) => known.id === id))),
  };
  const nonces: string[] = [];
  const holder = { clusterId: 'c', operationId: 'op', primary: 'shop-1', isMachineLost: false, onJudged: () => undefined };
  for (const news of [[stuck], [], [stuck], []]) {
    facts.push(...news);
    await makeWay(store as never, async ({ answer }) => void nonces.push(answer.nonce), holder, 'system:watcher', 'The primary is lost.');
  }
  expect(nonces.map((nonce) => nonces.indexOf(nonce))).toEqual([0, 0, 2, 2]);
});
