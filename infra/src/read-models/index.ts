export * from './read-models-postgres.js';
export * from './node-readings.js';
