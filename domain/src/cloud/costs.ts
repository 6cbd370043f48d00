export * from './cloud-machine.js';
export * from './cost.js';
export * from './money.js';
export * from './monthly-limit.js';
export * from './size-choice.js';
