// Shuts clients out for a last backup, with ACLs that deny everything. Open connections obey them at once, and superusers are exempt.
import type { EngineBackups } from '@holdfast/domain';
import { waitFor } from '@holdfast/infra/waiting';
import { aclsOn, exceptAcls } from './rights.js';
import { CODES, CREATE_ACLS, DELETE_ACLS, FENCE_PRODUCER, LIST_TRANSACTIONS, type Acl } from './wire/requests.js';
import { REQUEST_MS, withSession, type Session } from './wire/session.js';

const [TOPICS, GROUPS, TRANSACTIONS, LITERAL, ALL, DENY] = [2, 3, 5, 3, 2, 2];
const EVERYBODY = 'User:*';
/** A copy of an ACL with this principal says that Holdfast has added it. One that the cluster's owner has made has none, and stays. */
const MARK = 'User:holdfast-closed';
/** The least that the parameter transaction.max.timeout.ms allows. */
const FENCE_MS = 1000;

export const CLOSED: readonly Acl[] = [TOPICS, GROUPS, TRANSACTIONS].map((type) => ({
  ...{ type, name: '*', patternType: LITERAL },
  ...{ principal: EVERYBODY, host: '*', operation: ALL, permission: DENY },
}));

const markOf = (acl: Acl): Acl => ({ ...acl, principal: MARK });

/** Each before its mark. */
const addedAmong = (acls: readonly Acl[]): Acl[] =>
  acls.filter(({ principal }) => principal === MARK).flatMap((mark) => [{ ...mark, principal: EVERYBODY }, mark]);

/** The ACLs as they were before clients were shut out. */
export const withoutClosing = (acls: readonly Acl[]): Acl[] => exceptAcls(acls, addedAmong(acls));

/** `catchUp` would not do, since all members are asked at once. */
const untilApplied = (session: Session, pending: () => Promise<readonly Acl[]>): Promise<unknown> => {
  const onTimeout = (): Error => session.silence('its ACLs lag behind the controller');
  return waitFor(async () => (await pending()).length === 0 || undefined, { timeoutMs: REQUEST_MS, intervalMs: 25, onTimeout });
};

const close = async (session: Session): Promise<void> => {
  const missing = async (): Promise<Acl[]> => exceptAcls(CLOSED, await aclsOn(session, EVERYBODY));
  const acls = (await missing()).flatMap((acl) => [markOf(acl), acl]);
  if (acls.length > 0) await session.ask(CREATE_ACLS, { acls });
  await untilApplied(session, missing);
  const { transactions } = await session.ask(LIST_TRANSACTIONS, { states: ['Ongoing'], producers: [] });
  // Nobody can commit these any more, and until they time out they would hide the messages that follow them.
  for (const { name } of transactions) await session.ask(FENCE_PRODUCER, { name, timeoutMs: FENCE_MS }, CODES.transactionEnding);
};

/** Undoes what a deletion has left, if anything. */
export const reopen = async (session: Session): Promise<void> => {
  const acls = addedAmong(await aclsOn(session, MARK));
  if (acls.length === 0) return;
  await session.ask(DELETE_ACLS, { acls });
  await untilApplied(session, () => aclsOn(session, MARK));
};

export const admitClients: NonNullable<EngineBackups['admitClients']> = (node, { superuser }, areAdmitted) =>
  withSession(node, superuser, areAdmitted ? reopen : close);
