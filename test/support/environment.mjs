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

/** A timeout only has to end a test that hangs. Where three suites share two cores, they take several times as long as alone. */
const TIMEOUT_FACTOR = 3;

export default class Environment extends TestEnvironment {
  /** A `beforeEach` starts many times. */
  #lengthened = new WeakSet();

  /** @param {ConstructorParameters<typeof TestEnvironment>} args */
  constructor(...args) {
    super(...args);
    for (const name of BUILT_INS) runInContext(declarationOf(name), this.context);
  }

  /**
   * @param {{ name: string, test?: { timeout?: number }, hook?: { timeout?: number } }} event
   * @param {{ testTimeout: number }} state
   */
  handleTestEvent({ name, test, hook }, { testTimeout }) {
    const started = { test_start: test, hook_start: hook }[name];
    if (started === undefined || this.#lengthened.has(started)) return;
    this.#lengthened.add(started);
    started.timeout = TIMEOUT_FACTOR * (started.timeout ?? testTimeout);
  }
}
