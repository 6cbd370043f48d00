import type { SchemaChanger, SchemaSession, SchemaTarget } from '@holdfast/domain';
import { NodeNotAnswering } from '../../../engines/src/kit/node-errors.js';
import { POSTGRESQL_SCHEMA } from '../../../engines/src/postgresql/schema/index.js';
import type { World } from '../world/world.js';
import { commit, dataAt } from './catalogue.js';

/** Followed by a statement. The value counts how often it has taken effect. */
export const RAN = 'ran/';
const TRANSACTION = 'transaction/';
const STATEMENT_MS = 200;

/** As in PostgreSQL, the server knows which transactions have committed, and a new session ends the former one. */
export const schemaChanger = (world: World): SchemaChanger => {
  const holders = new Map<string, object>();
  let transactions = 0;
  const sessionOn = ({ server }: SchemaTarget): SchemaSession => {
    const session: SchemaSession = {
      outcomeOf: async (mark) => (dataAt(world, server).get(TRANSACTION + mark) === undefined ? 'not-applied' : 'applied'),
      async run({ statements }, note) {
        const mark = String((transactions += 1));
        await note(mark);
        await world.until(() => false, STATEMENT_MS);
        if (holders.get(server.name) !== session) throw new NodeNotAnswering(server.name, server.machine.address, 'the session was ended', '57P01');
        const counts = statements.map(({ text }) => [RAN + text, Number(dataAt(world, server).get(RAN + text) ?? 0) + 1] as const);
        await commit(world, world.connect(server), { ...Object.fromEntries(counts), [TRANSACTION + mark]: 'committed' });
        return { measures: statements.map(() => ({ durationMs: STATEMENT_MS, locks: [], rewrites: [] })) };
      },
    };
    holders.set(server.name, session);
    return session;
  };
  return {
    split: (text) => POSTGRESQL_SCHEMA.split(text),
    fingerprint: async ({ server }) => dataAt(world, server).keys(`${RAN}alter`).sort().join(),
    claim: async (target, _, work) => work(sessionOn(target)),
    stop: async ({ server }) => void holders.delete(world.connect(server).name),
  };
};
