import { expect, it } from '@jest/globals';
import { isOwnQuota, notesOf } from './move-settings.js';

it('leaves a quota to its user although its name begins like a note', async () => {
  const note = { topic: 'orders', indexes: [0], throttled: [] };
  const quotas = ['tool', JSON.stringify(note)].map((rest) => ({ entity: [{ type: 'client-id', name: `holdfast-move ${rest}` }], limits: [] }));
  expect([await notesOf({ ask: async () => ({ quotas }) } as never), quotas.map(isOwnQuota)]).toEqual([[note], [false, true]]);
});

const quotaNamed = (rest: string) => ({ entity: [{ type: 'client-id', name: `holdfast-move ${rest}` }], limits: [] });

it.each([
  '{"topic":x',
  '{"topic":"orders"}',
  '{"topic":1,"indexes":[0],"throttled":[]}',
  '{"topic":"orders","indexes":[0],"throttled":[],"minimum":null}',
  '{"topic":"orders", "indexes":[0],"throttled":[]}',
])('takes %s for no note', async (rest) => {
  const quota = quotaNamed(rest);
  expect([await notesOf({ ask: async () => ({ quotas: [quota] }) } as never), isOwnQuota(quota)]).toEqual([[], false]);
});

it.each([null, '2'])('reads the note of a minimum that was %s', async (former) => {
  const note = { topic: 'orders', indexes: [0], throttled: ['0:2'], minimum: { lowered: '1', former } };
  expect(await notesOf({ ask: async () => ({ quotas: [quotaNamed(JSON.stringify(note))] }) } as never)).toEqual([note]);
});
