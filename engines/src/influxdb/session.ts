import type { PasswordLogin, ServerAddress } from '@holdfast/domain';
import { callHttp, type HttpAnswer, type HttpCall } from '../kit/http.js';
import { WrongNodeState } from '../kit/node-errors.js';

export type Row = Readonly<Record<string, string | number | boolean | null | undefined>>;

interface Results {
  readonly results?: readonly { readonly error?: string; readonly series?: readonly { readonly columns: string[]; readonly values?: Row[string][][] }[] }[];
}

const quotedWith =
  (quote: string) =>
  (text: string): string =>
    `${quote}${text.replaceAll('\\', '\\\\').replaceAll(quote, `\\${quote}`).replaceAll('\n', '\\n')}${quote}`;

export const identifier = quotedWith('"');
export const literal = quotedWith("'");

export const callOf = (statements: string): HttpCall => ({
  method: 'POST',
  path: '/query',
  headers: { 'content-type': 'application/x-www-form-urlencoded' },
  body: new URLSearchParams({ q: statements }).toString(),
});

/** The rows of all statements. Throws if one has failed, which the status does not show. */
export const rowsIn = ({ name }: ServerAddress, { status, text }: Pick<HttpAnswer, 'status' | 'text'>): Row[] => {
  if (status !== 200) throw new WrongNodeState(name, `its server refused a statement with status ${status}: ${text.trim().slice(0, 300)}`);
  return ((JSON.parse(text) as Results).results ?? []).flatMap(({ error, series = [] }) => {
    if (error !== undefined) throw new WrongNodeState(name, `a statement failed: ${error}`);
    return series.flatMap(({ columns, values = [] }) => values.map((row) => Object.fromEntries(columns.map((column, at) => [column, row[at]]))));
  });
};

export const query = async (server: ServerAddress, login: PasswordLogin, ...statements: readonly string[]): Promise<Row[]> =>
  statements.length === 0 ? [] : rowsIn(server, await callHttp(server, login, callOf(statements.join('; '))));

export const admits = async (server: ServerAddress, login: PasswordLogin): Promise<boolean> => {
  const answer = await callHttp(server, login, callOf('SHOW DATABASES'));
  if (answer.status === 401) return false;
  rowsIn(server, answer);
  return true;
};
