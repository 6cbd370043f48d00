import type { ValueRule } from './value-rules.js';

/** The server parameters that users of an engine may set. */
export interface ParameterSpec {
  /** Those of all versions, without the parameters of extensions. */
  readonly names: readonly string[];
  /** The name under which a parameter is recorded, for any spelling of it in lower case. */
  nameOf(name: string): string;
  /** Returns the rule for a parameter's values, or why it cannot be set. */
  ruleOf(name: string, version: string): ValueRule | string;
  /** Returns why no version lets users set a parameter to the value; `null` resets it. */
  whyClosed(name: string, value: string | null): string | undefined;
  /** The characters that configuration files put around a value. */
  readonly quotes: string;
  /** Returns why these values cannot be in force together. */
  conflictOf?(values: Readonly<Record<string, string | null>>): string | undefined;
  /** Whether a new value may take effect only when a server starts. */
  mayNeedRestart(name: string): boolean;
  /**
   * Returns what servers may delete once this parameter is changed or reset. Absent if no parameter can delete stored data.
   * @param values the user's parameters after the change; `null` or absent for a default
   */
  whatMayBeDeleted?(name: string, values: Readonly<Record<string, string | null>>): string | undefined;
}

/** Returns why a parameter cannot be set, unless it is one of those that are open. */
export const whyNotOpen = (name: string, open: readonly string[]): string | undefined =>
  open.includes(name) ? undefined : `${name} cannot be set: replication or safety depends on it, or it does not exist. You can set ${open.join(', ')}.`;

/** `ParameterSpec.ruleOf` for an engine whose users may set only the listed parameters. */
export const ruleAmong =
  (rules: Readonly<Record<string, ValueRule>>) =>
  (name: string): ValueRule | string =>
    whyNotOpen(name, Object.keys(rules)) ?? (rules[name] as ValueRule);
