import type { ClusterShape } from '../cluster/cluster.shape.js';
import { shareOfLifetime } from '../cluster/public-certificate.js';
import { DAY_MS } from '../grammar/quantities.js';
import type { AlertDescription } from './alerts.state.js';

/** A little after the renewal is due, so that a certificate which lives for less than the limit raises no alert by that alone. */
const OVERDUE_AT = 0.7;

type Finding = AlertDescription & { readonly cause: string };

/** @param limit in days */
export const publicCertificateTroublesOf = ({ name, pool }: Pick<ClusterShape, 'name' | 'pool'>, limit: number, now: Date): Finding[] => {
  const shown = pool?.publicCertificate;
  if (shown === undefined || shareOfLifetime(shown, now) < OVERDUE_AT) return [];
  const value = Math.floor((Date.parse(shown.expiresAt) - now.getTime()) / DAY_MS);
  if (value >= limit) return [];
  return [
    {
      ...{ rule: 'certificate', cause: 'public-certificate', title: 'the public certificate is expiring', measure: { value, limit, unit: 'days' } },
      evidence: `The certificate for ${shown.name} is valid until ${shown.expiresAt}, and was not renewed.`,
      advice: 'Clients of the pooled address refuse an expired one. Order it now; if that fails, the operation shows the cause.',
      command: `./holdfast clusters enable-acme ${name}`,
    },
  ];
};
