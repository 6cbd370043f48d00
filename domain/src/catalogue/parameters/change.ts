import type { ClusterShape, ServerParameters } from '../../cluster/cluster.shape.js';
import type { EngineSpec } from '../engine-traits.js';
import { isOfOtherExtension, whyExtensionIsNeeded } from '../extensions.js';
import { anyText } from './value-rules.js';

type Subject = Pick<ClusterShape, 'version' | 'parameters' | 'extensions'>;

export const PARAMETER_NAME = /^[a-z][a-z0-9_.-]{0,99}$/;

/** The name under which a parameter is recorded. Manuals and configuration files also write `TimeZone` and `max-connections`. */
export const parameterNameOf = ({ traits }: EngineSpec, text: string): string => traits.parameters.nameOf(text.trim().toLowerCase());

/** Checks a value as far as that is possible without a server, and returns it in a form that the server accepts. */
export const readParameter = (
  spec: EngineSpec,
  { version, extensions = [] }: Subject,
  name: string,
  text: string,
): { readonly value: string } | { readonly refusal: string } => {
  const { parameters } = spec.traits;
  const rule = isOfOtherExtension(spec, extensions, name) ? anyText : (whyExtensionIsNeeded(spec, extensions, name) ?? parameters.ruleOf(name, version));
  if (typeof rule === 'string') return { refusal: rule };
  // Values are often copied from a configuration file, with their quotes.
  const read = rule(text.trim().replace(new RegExp(`^([${parameters.quotes}])([^${parameters.quotes}]*)\\1$`), '$2'));
  return 'value' in read ? read : { refusal: `${name} cannot be ${JSON.stringify(text)}: it must be ${read.expected}.` };
};

/** Returns why the cluster's parameters cannot be in force together after a change. A conflict that the change does not touch is not reported. */
export const whyParametersConflict = ({ traits }: EngineSpec, { parameters = {} }: Subject, change: ServerParameters): string | undefined => {
  const conflict = traits.parameters.conflictOf?.({ ...parameters, ...change });
  return conflict === traits.parameters.conflictOf?.(parameters) ? undefined : conflict;
};

/** The names in which a change lowers a limit that every replica needs at least as high as its primary. */
export const loweredLimits = ({ traits }: EngineSpec, { parameters = {} }: Subject, change: ServerParameters): string[] =>
  Object.entries(traits.sharedLimits ?? {})
    .filter(([name, first]) => name in change && Number(change[name] ?? first) < Number(parameters[name] ?? first))
    .map(([name]) => name);
