import type { EngineNode, ParameterSpec, ServerParameters } from '@holdfast/domain';
import { ParameterRefused } from './node-errors.js';

/**
 * Returns the values as the server spells them; null stays null. In a file, a bad value would only show when the server fails to start.
 *
 * @throws ParameterRefused for a name that users may not set, and for a value that breaks its rule
 */
export const checkedParameters = (spec: ParameterSpec, node: EngineNode, parameters: ServerParameters): ServerParameters =>
  Object.fromEntries(
    Object.entries(parameters).map(([name, text]) => {
      const rule = spec.ruleOf(name, node.engineVersion);
      if (typeof rule === 'string') throw new ParameterRefused(node.name, rule);
      const read = text === null ? { value: null } : rule(text);
      if ('expected' in read) throw new ParameterRefused(node.name, `${name} cannot be ${JSON.stringify(text)}: it must be ${read.expected}.`);
      return [name, read.value];
    }),
  );
