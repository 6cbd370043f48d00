// The contract of event stores on KurrentDB's protocol. With HOLDFAST_TEST_KURRENTDB=esdb://… it runs against that server, in streams
// whose names begin with holdfast_test_. HOLDFAST_TEST_KURRENTDB_RESTART is a shell command that kills that server and starts it again.
import { exec } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import { openStorage } from '@holdfast/infra/storage';
import { startEventStoreServer } from '../../support/event-store-server.js';
import { KurrentDbCluster } from '../../support/kurrentdb-server.js';
import { eventStoreContract } from './event-store.contract.js';

const { HOLDFAST_TEST_KURRENTDB: given, HOLDFAST_TEST_KURRENTDB_RESTART: restartCommand } = process.env;
const givenName = `KurrentDB at HOLDFAST_TEST_KURRENTDB${restartCommand ? '' : ' (only the database of its index is restarted)'}`;

eventStoreContract(given ? givenName : "A test server of KurrentDB's protocol", async () => {
  const database = await startEventStoreServer();
  const cluster = given ? undefined : await KurrentDbCluster.start({ nodes: 3 });
  const url = cluster?.url ?? given ?? '';
  const urls = { databaseUrl: database.url, eventStoreUrl: `${url}${url.includes('?') ? '&' : '?'}streamPrefix=holdfast_test_${randomBytes(6).toString('hex')}` };
  const opened = [openStorage(urls), openStorage(urls)] as const;
  await opened[0].migrate();
  return {
    store: opened[0].store,
    another: async () => opened[1].store,
    restart: async () => {
      await database.kill();
      await (cluster?.restart() ?? (restartCommand && promisify(exec)(restartCommand)));
      await database.start();
    },
    close: async () => {
      await Promise.all(opened.map((storage) => storage.close()));
      await Promise.all([cluster?.stop(), database.stop()]);
    },
  };
});
