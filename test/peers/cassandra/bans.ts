import { expect } from '@jest/globals';
import cassandra from 'cassandra-driver';
import { LAYOUT } from '../../../engines/src/cassandra/layout.js';
import { writeBans } from '../../../engines/src/cassandra/member-lists.js';
import { holdsSoon } from '../../support/holds-soon.js';
import type { PeersContext } from '../peers.contract.js';
import { clientOf } from './cql.js';

const NOTICED_MS = 60_000;
const { consistencies, responseErrorCodes } = cassandra.types;

/** A replaced machine that was only paused returns with its connections open, so refusing new ones is not enough. */
export const bans = ({ scene, change, writes }: PeersContext): void => {
  change('ignores a banned node that is still connected', async () => {
    const [{ machine }, banned] = [scene.member(), scene.member(-1)];
    const client = await clientOf(scene, scene.credentials.application);
    const options = {
      host: client.hosts.values().find(({ address }) => address.startsWith(`${machine.address}:`)),
      consistency: consistencies.all,
      retry: new cassandra.policies.retry.FallthroughRetryPolicy(),
      readTimeout: NOTICED_MS,
    };
    const readFromAll = async (): Promise<void> => void (await client.execute(`SELECT * FROM app.${writes.name} LIMIT 1`, [], options));
    try {
      await holdsSoon(readFromAll, NOTICED_MS);
      await machine.writeFile(LAYOUT.banned, banned.machine.address);
      await holdsSoon(() => expect(readFromAll()).rejects.toMatchObject({ code: responseErrorCodes.readTimeout }), NOTICED_MS);
      await writeBans(scene.peers);
      await holdsSoon(readFromAll, NOTICED_MS);
    } finally {
      await client.shutdown();
    }
    await scene.settled();
  });
};
