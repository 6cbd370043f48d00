import { expect, it } from '@jest/globals';
import { Scene } from './activities.harness.js';
import { serving } from './activities.stages.js';
import { keys, store } from './activities.store.js';

it('records what the many nodes of one step report at the same moment, in their order', async () => {
  const scene = new Scene(store, keys);
  await serving(scene);
  const all = Array.from({ length: 20 }, (_, index) => ({ work_mem: `${index + 1}MB` }));
  await scene.run((a, c) =>
    Promise.all(all.map((parameters) => a.recordFacts(c, [{ type: 'ParametersChanged', data: { clusterId: c.clusterId, parameters } }]))),
  );
  expect((await scene.facts()).filter(({ type }) => type === 'ParametersChanged')).toMatchObject(all.map((parameters) => ({ data: { parameters } })));
});
