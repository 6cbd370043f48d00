// The databases and users inside a cluster of an SQL engine. The servers are their only record: users can also change them in SQL.
import type { Fault } from '../kernel/decision.js';
import { alternateUser, LOGINS, secretPrefix } from './logins.js';

/** One change of a database or user. `name` is used exactly as given. */
export type SqlChange =
  | { readonly action: 'create database'; readonly name: string; readonly owner: string }
  | { readonly action: 'drop database' | 'create user' | 'drop user' | 'reset password'; readonly name: string };

/** Above the limit of every engine. Drivers check their own. */
export const SQL_NAME_CHARACTERS_MAX = 128;

/** The accounts whose passwords `credentials` shows and rotates. */
export const SHOWN_ACCOUNTS: readonly string[] = [LOGINS.application.user, LOGINS.administrator.user];

/** Reports whether Holdfast keeps this user name for itself, in every engine. */
export const isOwnUser = (name: string): boolean => {
  const lower = name.toLowerCase();
  return lower.startsWith(LOGINS.superuser.user) || SHOWN_ACCOUNTS.some((account) => lower === account || lower === alternateUser(account));
};

/** Why no server can have this name. A new name must also be one that people can read and type. */
export const sqlNameFault = (field: string, name: string, isNew: boolean): Fault | undefined => {
  const fault = (detail: string): Fault => ({ field, code: 'invalid-name', detail: `The name of the ${field} ${detail}.` });
  if (name === '') return fault('is empty');
  if (name.length > SQL_NAME_CHARACTERS_MAX) return fault('is too long');
  if ((isNew ? /[\p{Cc}\p{Cf}\p{Cs}]/u : /[\0\p{Cs}]/u).test(name)) return fault('must not contain control characters');
  return isNew && name !== name.trim() ? fault('must not begin or end with a space') : undefined;
};

/** The password that Holdfast last gave this user. The name is encoded, and the suffix keeps one reference from being the prefix of another. */
export const userPasswordReference = (clusterId: string, user: string): string =>
  `${secretPrefix(clusterId)}users/${Array.from(user, (character) => Number(character.codePointAt(0)).toString(16)).join('-')}/password`;

/** Drivers read no more of a query's text. */
export const QUERY_CHARACTERS_MAX = 2_000;

/** A word that a password may follow: as the value of a setting, or in the next quotes. Or a URL up to its password. */
const BEFORE_PASSWORD = /password(?=\s*=)|(?:password|\bidentified|\bcreate_user|\bconnection)\b[^'"$]*(?=['"$])|:\/\/[^\s/:@'"]*:(?=[^\s/'"]*(?:@|$))/i;

/** Returns a query's text as it may be shown: it ends where a password could begin. */
export const presentQuery = (text: string): string => {
  const found = BEFORE_PASSWORD.exec(text);
  return found === null ? text : `${text.slice(0, found.index + found[0].length)}[hidden]`;
};

/** Stored in `credentials-{id}`, and recorded before the password is returned or the server is asked. */
export type SqlAccessEvent =
  | { type: 'UserPasswordRevealed'; data: { clusterId: string; user: string; sourceName?: string } }
  | { type: 'QueryCancelRequested'; data: { clusterId: string; nodeId: string; queryId: string } }
  | {
      type: 'StatementSubmitted';
      /** `statement` has no literals: see `statementForAudit`. */
      data: { clusterId: string; nodeId: string; user: string; database: string; mayWrite: boolean; explain?: string; statement: string };
    };
