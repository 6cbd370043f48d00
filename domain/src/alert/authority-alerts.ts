import type { ClusterShape } from '../cluster/cluster.shape.js';
import type { AlertDescription } from './alerts.state.js';

/** What is wrong with a cluster's CA. */
export interface AuthorityFindings {
  readonly hasNamelessAuthority?: boolean;
  /** Present only if that is less than `AUTHORITY_WARNING_DAYS` away. */
  readonly authorityExpiresAt?: string;
}

/** Long enough to order a CA, and to give it to all clients. */
export const AUTHORITY_WARNING_DAYS = 60;

interface Subject extends AuthorityFindings {
  readonly cluster: Pick<ClusterShape, 'name' | 'standby'>;
}

type Trouble = AlertDescription & { readonly cause: string };

/** Told beforehand, since Holdfast does not see the handshake that fails. Each has a cause of its own, so that acknowledging it hides no other. */
export const authorityTroublesOf = ({ cluster: { name, standby }, hasNamelessAuthority, authorityExpiresAt }: Subject): Trouble[] => {
  // A standby has the CA of its source.
  const rotate = `./holdfast clusters rotate-ca ${standby?.sourceName ?? name}`;
  const common = { rule: 'certificate', command: `${rotate} --plan-only` } as const;
  const troubles: Trouble[] = [];
  if (hasNamelessAuthority === true) {
    const evidence = `Java clients refuse the certificates of ${name}, whose CA has no name. Other clients are not affected.`;
    const advice = `If you need JDBC or Debezium, replace the CA: ${rotate}`;
    troubles.push({ ...common, cause: 'authority', title: 'Java clients cannot use TLS', evidence, advice });
  }
  if (authorityExpiresAt !== undefined) {
    const evidence = `The CA of ${name} is valid until ${authorityExpiresAt}. After that, clients and replicas refuse its servers.`;
    troubles.push({ ...common, cause: 'authority-expiry', title: 'the CA is expiring', evidence, advice: `Replace the CA: ${rotate}` });
  }
  return troubles;
};
