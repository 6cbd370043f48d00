export * from './configuration.js';
export * from './control-plane.js';
export * from './held-start.js';
export * from './layout.js';
export * from './status.js';
