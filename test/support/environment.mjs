// Jest's Node.js environment, with fast built-ins. There each use of a global such as `Math` passes an interceptor and a proxy, which takes about a
// hundred times as long as in Node.js itself. A variable of the script scope is found before the global object is asked.
import { runInContext } from 'node:vm';
import { TestEnvironment } from 'jest-environment-node';

const BUILT_INS = ['Array', 'Boolean', 'Buffer', 'Date', 'Error', 'JSON', 'Map', 'Math', 'Number', 'Object', 'Promise', 'Reflect', 'Set', 'String', 'Symbol'];

/**
 * The property follows the variable, so that fake timers can still replace `Date`.
 * @type {(name: string) => string}
 */
const declarationOf = (name) => `
  let ${name} = globalThis.${name};
  globalThis.Object.defineProperty(globalThis, '${name}', { configurable: true, get: () => ${name}, set: (value) => { ${name} = value; } });`;

export default class Environment extends TestEnvironment {
  /** @param {ConstructorParameters<typeof TestEnvironment>} args */
  constructor(...args) {
    super(...args);
    for (const name of BUILT_INS) runInContext(declarationOf(name), this.context);
  }
}
