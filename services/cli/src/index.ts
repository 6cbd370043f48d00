export * from './problem.js';
export { run } from './run.js';
