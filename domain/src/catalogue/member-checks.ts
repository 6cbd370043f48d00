import type { MemberCheck, SqlCheck } from '../ports/endpoint.js';

/** The account of the endpoint's health checks. It may only query the server's state, and has a connection limit. */
export const CHECK_ACCOUNT = 'holdfast_check';

/** Whether the check has a password. Valkey's account needs none: it can only ask for the server's role. */
export const logsIn = (check: MemberCheck | undefined): check is SqlCheck => check !== undefined && 'question' in check;

/** Reports whether a cluster of an earlier release still has a check without a password (MySQL, MariaDB), or one that sends it in cleartext (PostgreSQL). */
export const hasOpenCheck = (cluster: { readonly status: string; readonly isCheckSecured?: true }, check: MemberCheck | undefined): boolean =>
  logsIn(check) && cluster.isCheckSecured !== true && ['running', 'stopped'].includes(cluster.status);
/** What the query of a health check returns. */
export const CHECK_ANSWERS = { yes: 'holdfast-yes', no: 'holdfast-no' } as const;

/** By mode, for clusters with one writable primary. A single node may get replicas later, and its endpoint is not opened again for them. */
export const checksOfReplicas = (check: MemberCheck): Readonly<Record<'single' | 'primary-replica', MemberCheck>> => ({
  single: check,
  'primary-replica': check,
});
