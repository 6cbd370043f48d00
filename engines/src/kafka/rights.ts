// ACLs and quotas. They name a user, while an account alternates between two.
import { batchesOf } from './settings.js';
import { ALTER_QUOTAS, CREATE_ACLS, DELETE_ACLS, DESCRIBE_ACLS, DESCRIBE_QUOTAS, type Acl, type Quota } from './wire/requests.js';
import type { Session } from './wire/session.js';

const ANY = 1;

export const aclsOn = async (session: Session, principal: string | null = null): Promise<Acl[]> => {
  const { resources } = await session.ask(DESCRIBE_ACLS, { type: ANY, name: null, patternType: ANY, principal, host: null, operation: ANY, permission: ANY });
  return resources.flatMap(({ grants, ...pattern }) => grants.map((grant) => ({ ...pattern, ...grant })));
};

export const exceptAcls = (acls: readonly Acl[], others: readonly Acl[]): Acl[] => {
  const unwanted = new Set(others.map((acl) => JSON.stringify(acl)));
  return acls.filter((acl) => !unwanted.has(JSON.stringify(acl)));
};

/** Deletes those of `present` that are not wanted, and creates the others. */
export const replaceAcls = async (session: Session, present: readonly Acl[], wanted: readonly Acl[]): Promise<void> => {
  for (const acls of batchesOf(wanted)) await session.ask(CREATE_ACLS, { acls });
  for (const acls of batchesOf(exceptAcls(present, wanted))) await session.ask(DELETE_ACLS, { acls });
};

export const alterQuotas = async (session: Session, all: readonly Quota[], verb: 'set' | 'remove'): Promise<void> => {
  const changes = all.map(({ entity, limits }) => ({ entity, limits: limits.map((limit) => ({ ...limit, remove: verb === 'remove' })) }));
  for (const quotas of batchesOf(changes)) await session.ask(ALTER_QUOTAS, { quotas, validateOnly: false });
};

/** Gives a user exactly the ACLs and quotas of another. */
export const copyRights = async (session: Session, from: string, to: string): Promise<void> => {
  const acls = (await aclsOn(session, `User:${from}`)).map((acl) => ({ ...acl, principal: `User:${to}` }));
  await replaceAcls(session, await aclsOn(session, `User:${to}`), acls);
  const quotasOf = async (name: string): Promise<readonly Quota[]> =>
    (await session.ask(DESCRIBE_QUOTAS, { filters: [{ type: 'user', matchType: 0, name }], isStrict: false })).quotas;
  const renamed = ({ entity, limits }: Quota): Quota => ({ entity: entity.map((part) => (part.type === 'user' ? { ...part, name: to } : part)), limits });
  await alterQuotas(session, await quotasOf(to), 'remove');
  await alterQuotas(session, (await quotasOf(from)).map(renamed), 'set');
};
