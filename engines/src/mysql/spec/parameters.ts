import { ruleAmong, whyNotOpen, type ParameterSpec } from '@holdfast/domain';
import type { ValueRule } from '@holdfast/domain/value-rules';
import { MYSQL_OPEN, mysqlConflict } from './variables.js';

const ALIASES = new Map([
  ['default_time_zone', 'time_zone'],
  ['tx_isolation', 'transaction_isolation'],
]);

/** Returns why neither MySQL nor MariaDB lets users set a variable. */
export const whyClosed = (name: string): string | undefined => whyNotOpen(name, MYSQL_OPEN);

export const parametersOf = (variables: Readonly<Record<string, ValueRule>>): ParameterSpec => ({
  names: Object.keys(variables),
  nameOf: (name) => ALIASES.get(name.replaceAll('-', '_')) ?? name.replaceAll('-', '_'),
  ruleOf: ruleAmong(variables),
  whyClosed,
  quotes: `'"`,
  conflictOf: mysqlConflict,
  mayNeedRestart: () => false,
});
