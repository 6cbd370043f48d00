import type { ClusterShape, ServerParameters } from '../../cluster/cluster.shape.js';
import type { EngineFamily } from '../engine-traits.js';
import { traitsOf } from '../engines.js';
import { MARIADB_VARIABLES, MYSQL_OPEN, MYSQL_VARIABLES, mysqlConflict } from './mysql.js';
import { POSTGRESQL_CLOSED, POSTGRESQL_NEEDS_RESTART, POSTGRESQL_PARAMETERS, POSTGRESQL_SINCE } from './postgresql.js';
import { REDIS_SETTINGS } from './redis.js';
import { anyText, type ValueRule } from './value-rules.js';

export { characterSetOf, MYSQL_OPEN, mysqlBytesOf } from './mysql.js';
export { namesIn } from './postgresql-values.js';

type Subject = Pick<ClusterShape, 'engine' | 'version' | 'parameters'>;

const notOpen = (name: string, open: readonly string[]): string =>
  `${name} cannot be set: replication or safety depends on it, or it does not exist. Possible are ${open.join(', ')}.`;

/** Returns why no server of the family lets users set a parameter. In PostgreSQL, resetting to the default (`null`) is always allowed. */
export const whyParameterIsClosed = (family: EngineFamily, name: string, value: string | null): string | undefined => {
  if (family === 'postgresql') return value !== null && POSTGRESQL_CLOSED.includes(name) ? `${name} is Holdfast's own and cannot be changed.` : undefined;
  const open = family === 'mysql' ? MYSQL_OPEN : Object.keys(REDIS_SETTINGS);
  return open.includes(name) ? undefined : notOpen(name, open);
};

/** The name under which a parameter is recorded. Manuals and configuration files also write `TimeZone` and `max-connections`. */
export const parameterNameOf = (engine: string, text: string): string => {
  const name = text.trim().toLowerCase();
  if (traitsOf(engine).family === 'redis') return name.replaceAll('_', '-');
  return traitsOf(engine).family === 'mysql' ? (MYSQL_ALIASES.get(name.replaceAll('-', '_')) ?? name.replaceAll('-', '_')) : name;
};

const MYSQL_ALIASES = new Map([
  ['default_time_zone', 'time_zone'],
  ['tx_isolation', 'transaction_isolation'],
]);

/** Parameters of these libraries differ between their versions, so only the server knows them. */
const OF_LIBRARIES = /^(?:auto_explain|pg_stat_statements|plpgsql|timescaledb)\./;

/** Returns the rule for a parameter's values, or why it cannot be set. */
const ruleOf = ({ engine, version }: Subject, name: string): ValueRule | string => {
  const { family } = traitsOf(engine);
  const rules = { postgresql: POSTGRESQL_PARAMETERS, redis: REDIS_SETTINGS, mysql: engine === 'mariadb' ? MARIADB_VARIABLES : MYSQL_VARIABLES }[family];
  const rule = Object.hasOwn(rules, name) ? rules[name] : undefined;
  if (family !== 'postgresql') return rule ?? notOpen(name, Object.keys(rules));
  const since = POSTGRESQL_SINCE.find(({ names }) => names.includes(name))?.major ?? 0;
  if (Number.parseInt(version, 10) < since) return `PostgreSQL ${version} has no parameter ${name}.`;
  const unknown = `${name} cannot be set: PostgreSQL has no such parameter, or it is Holdfast's own.`;
  return whyParameterIsClosed(family, name, '') ?? rule ?? (OF_LIBRARIES.test(name) ? anyText : unknown);
};

/** Checks a value as far as that is possible without a server, and returns it in a form that the server accepts. */
export const readParameter = (cluster: Subject, name: string, text: string): { readonly value: string } | { readonly refusal: string } => {
  const rule = ruleOf(cluster, name);
  if (typeof rule === 'string') return { refusal: rule };
  // Values are often copied from a configuration file, with their quotes.
  const read = rule(text.trim().replace(traitsOf(cluster.engine).family === 'postgresql' ? /^(')([^']*)'$/ : /^(['"])([^'"]*)\1$/, '$2'));
  return 'value' in read ? read : { refusal: `${name} cannot be ${JSON.stringify(text)}: it must be ${read.expected}.` };
};

/** Returns why the cluster's parameters cannot be in force together after a change. A conflict that the change does not touch is not reported. */
export const whyParametersConflict = ({ engine, parameters = {} }: Subject, change: ServerParameters): string | undefined => {
  const conflict = traitsOf(engine).family === 'mysql' ? mysqlConflict({ ...parameters, ...change }) : undefined;
  return conflict === mysqlConflict(parameters) ? undefined : conflict;
};

/** Whether a new value may take effect only when a server starts. */
export const mayNeedRestart = (engine: string, name: string): boolean =>
  traitsOf(engine).family === 'postgresql' && (POSTGRESQL_NEEDS_RESTART.includes(name) || name.startsWith('timescaledb.'));

/** The names in which a change lowers a limit that every replica needs at least as high as its primary. */
export const loweredLimits = ({ engine, parameters = {} }: Subject, change: ServerParameters): string[] =>
  Object.entries(traitsOf(engine).sharedLimits ?? {})
    .filter(([name, first]) => name in change && Number(change[name] ?? first) < Number(parameters[name] ?? first))
    .map(([name]) => name);
