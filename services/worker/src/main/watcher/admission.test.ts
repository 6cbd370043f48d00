import { describe, expect, it, jest } from '@jest/globals';
import type { Machine } from '@holdfast/domain';
import { Admission } from './admission.js';

const restricted = { provider: 'ssh', allowlist: ['192.0.2.1'] };
const node = { id: 'n1' };

const machines = (get: () => Promise<void>) => {
  const asked: string[] = [];
  const machine = { firewall: { admitHoldfast: get } } as unknown as Machine;
  return { asked, admission: new Admission({ ssh: { get: async (id) => (asked.push(id), machine) } }) };
};

describe('a computer that cannot reach a server', () => {
  it('asks its machine to be let in, once in a while, where not everybody may connect', async () => {
    const { asked, admission } = machines(async () => undefined);
    await admission.ask({ provider: 'ssh' }, node);
    expect(asked).toEqual([]);
    await admission.ask(restricted, node);
    await admission.ask(restricted, node);
    expect(asked).toEqual(['n1']);
    await admission.ask({ provider: 'ssh', busyWith: { kind: 'restrict-access', operationId: 'op' } }, { id: 'n2' });
    await admission.ask({ ...restricted, provider: 'none' }, { id: 'n3' });
    expect(asked).toEqual(['n1', 'n2']);
  });
  it('asks again after seconds, not after a minute, if it was not let in', async () => {
    const { asked, admission } = machines(() => Promise.reject(new Error('The event store cannot be reached.')));
    await admission.ask(restricted, node);
    await admission.ask(restricted, node);
    const later = jest.spyOn(performance, 'now').mockReturnValue(performance.now() + 3_000);
    await admission.ask(restricted, node).finally(() => later.mockRestore());
    expect(asked).toEqual(['n1', 'n1']);
  });
  it('goes on where the machine refuses or is silent', async () => {
    await machines(() => Promise.reject(new Error('It is gone.'))).admission.ask(restricted, node);
    await machines(() => new Promise(() => undefined)).admission.ask(restricted, node);
  });
});
