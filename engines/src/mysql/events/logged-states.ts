// A replica shows every event as disabled. The statements in its own binary log still say what their owners wanted.
import type { Machine } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { escapeId } from 'mysql2';
import { LAYOUT } from '../layout.js';

const TIMEOUT_MS = 30_000;

const SEARCH = readScript(import.meta.url, 'logged-states.pl');

const TOKEN = /\/\*M?!\d*|\*\/|\/\*[^]*?\*\/|(?:#|--\s).*|`(?:[^`]|``)*`|'(?:[^'\\]|\\[^])*'|"(?:[^"\\]|\\[^])*"|[\w$\P{ASCII}]+|\S/gu;
const HEAD = /^(ALTER|CREATE( OR REPLACE)?)( DEFINER = \S+( @ \S+| \( \))?)?$/;

const unquoted = (token: string): string => (/^[`"]/.test(token) ? token.slice(1, -1).replaceAll('``', '`') : token);

/** Returns the event's quoted name in lower case, and whether the statement enables it. Undefined if it does not set the state of an event. */
export const stateSetBy = (database: string, statement: string): readonly [string, boolean] | undefined => {
  const tokens = (statement.match(TOKEN) ?? []).filter((token) => !/^(\/\*|\*\/|#|--)/.test(token));
  const words = tokens.map((token) => token.toUpperCase().replaceAll(/\s/g, '_'));
  const kindAt = words.indexOf('EVENT');
  if (!HEAD.test(words.slice(0, kindAt).join(' '))) return undefined;
  const isConditional = words[kindAt + 1] === 'IF';
  const firstAt = kindAt + (isConditional ? 4 : 1);
  const endOf = (nameAt: number): number => nameAt + (words[nameAt + 1] === '.' ? 3 : 1);
  const bodyAt = words.indexOf('DO', endOf(firstAt));
  const head = bodyAt < 0 ? words : words.slice(0, bodyAt);
  const nameAt = head.includes('RENAME') ? head.indexOf('RENAME') + 2 : firstAt;
  const verb = head.slice(endOf(nameAt)).find((word) => word === 'ENABLE' || word === 'DISABLE');
  // IF NOT EXISTS is logged even if it has changed nothing.
  if (isConditional ? verb !== 'DISABLE' : verb === undefined && words[0] === 'ALTER') return undefined;
  const [first = '', , second] = tokens.slice(nameAt, endOf(nameAt)).map(unquoted);
  const name = (second === undefined ? [database, first] : [first, second]).map((part) => escapeId(part, true)).join('.');
  return [name.toLowerCase(), verb !== 'DISABLE'];
};

/** Whether the events that were changed last are enabled, by their quoted names in lower case. */
export const loggedStates = async (machine: Machine): Promise<ReadonlyMap<string, boolean>> => {
  const { stdout } = await machine.run({ argv: ['perl', '-e', SEARCH, LAYOUT.data], timeoutMs: TIMEOUT_MS });
  const states = stdout.split('\n').map((line) => {
    const [database = '', statement = ''] = Buffer.from(line, 'hex').toString().split('\0');
    return stateSetBy(database, statement);
  });
  return new Map(states.filter((state) => state !== undefined));
};
