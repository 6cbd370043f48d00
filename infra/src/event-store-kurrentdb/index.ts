export { KurrentDbEventStore } from './event-store-kurrentdb.adapter.js';
