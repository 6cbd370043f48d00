// A test file that imports this gets an event store of its own, and the keys for its scenes.
import { generateKeyPairSync } from 'node:crypto';
import { afterAll, beforeAll } from '@jest/globals';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { AnswerSigner } from '@holdfast/infra/temporal';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';

const { privateKey, publicKey } = generateKeyPairSync('ed25519');
export const keys = { signer: new AnswerSigner(privateKey), publicKey };

let server: EventStoreServer;
/** Set before the first test. */
export let store: PostgresEventStore;

beforeAll(async () => {
  server = await startEventStoreServer();
  store = PostgresEventStore.connect(server.url);
  await store.migrate();
}, 120_000);
afterAll(async () => {
  await store.close();
  await server.stop();
});
