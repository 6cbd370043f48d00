import { eventStoreContract } from '../contracts/storage/event-store.contract.js';
import { MemoryEventStore } from './control-plane/event-store.js';

eventStoreContract('The simulated store', async () => {
  const store = new MemoryEventStore();
  return { store, another: async () => store, restart: async () => undefined, close: () => store.close() };
});
