export * from './configuration.js';
export * from './layout.js';
export * from './status.js';
