import { expect, it } from '@jest/globals';
import { isOwnQuota, notesOf } from './move-settings.js';

it('leaves a quota to its user although its name begins like a note', async () => {
  const note = { topic: 'orders', indexes: [0], throttled: [] };
  const quotas = ['tool', JSON.stringify(note)].map((rest) => ({ entity: [{ type: 'client-id', name: `holdfast-move ${rest}` }], limits: [] }));
  expect([await notesOf({ ask: async () => ({ quotas }) } as never), quotas.map(isOwnQuota)]).toEqual([[note], [false, true]]);
});
