// Tells the databases and users that only the server and Holdfast use from those that applications connect with.
import { alternateUser, LOGINS, SHOWN_ACCOUNTS, type SqlDatabase, type SqlUser } from '@holdfast/domain';
import { z } from 'zod';

export const isSystem = z.literal(true).optional().meta({ description: 'Only the server or Holdfast uses it. The dashboard hides it at first.' });

const CLIENT_ACCOUNTS = SHOWN_ACCOUNTS.flatMap((user) => [user, alternateUser(user)]);

const markUnless =
  (usedByClients: readonly string[]) =>
  <Row extends SqlDatabase | SqlUser>(row: Row): Row & { isSystem?: true } =>
    row.isProtected && !usedByClients.includes(row.name) ? { ...row, isSystem: true } : row;

export const markDatabase = markUnless([LOGINS.application.database]);
export const markUser = markUnless(CLIENT_ACCOUNTS);
