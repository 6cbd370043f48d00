import { KeptProbe } from './kept-probe.js';
import { NodeNotAnswering } from './node-errors.js';

/** Connections that can break, be refused, and are counted. */
const server = () => {
  const says = { opened: 0, closed: 0, error: undefined as Error | undefined };
  const withSession = async (work: (session: number) => Promise<void>): Promise<void> => {
    says.opened += 1;
    try {
      await work(says.opened);
    } finally {
      says.closed += 1;
    }
  };
  const probe = new KeptProbe(withSession, async (session) => {
    if (says.error !== undefined) throw says.error;
    return { reachable: true as const, session };
  });
  return { says, probe };
};

describe('a probe', () => {
  it('asks again over the same connection', async () => {
    const { says, probe } = server();
    expect([await probe.look(), await probe.look(), await probe.look()]).toEqual([1, 1, 1].map((session) => ({ reachable: true, session })));
    probe.close();
    await Promise.resolve();
    expect(says).toMatchObject({ opened: 1 });
  });
  it('says that a server does not answer, and opens another connection for the next question', async () => {
    const { says, probe } = server();
    await probe.look();
    says.error = new NodeNotAnswering('pg-1', '127.0.0.1:5432', 'connect ECONNREFUSED 127.0.0.1:5432', '');
    expect(await probe.look()).toEqual({ reachable: false, problem: expect.stringMatching(/^pg-1: .*127\.0\.0\.1:5432.*ECONNREFUSED/) });
    says.error = undefined;
    expect(await probe.look()).toEqual({ reachable: true, session: 2 });
    probe.close();
  });
  it('throws what a server refuses with', async () => {
    const { says, probe } = server();
    says.error = new Error('wrong password');
    await expect(probe.look()).rejects.toThrow('wrong password');
  });
  it('closes its connection, also when it is told to in the middle of a question', async () => {
    const { says, probe } = server();
    const looking = probe.look();
    probe.close();
    await looking;
    await new Promise((resolve) => setImmediate(resolve));
    expect(says).toMatchObject({ opened: 1, closed: 1 });
    await expect(probe.look()).rejects.toThrow('probe is closed');
  });
});
