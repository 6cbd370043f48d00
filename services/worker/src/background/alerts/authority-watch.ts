import { AUTHORITY_WARNING_DAYS, authorityReference, DAY_MS, identityIn, SecretNotFound, type AuthorityFindings, type Secrets } from '@holdfast/domain';
import { expiryOf, hasNamelessIssuer } from '@holdfast/infra/certificates';
import type { Logger } from 'pino';

/** Finds the clusters whose CA has no name, or expires soon. A sound CA is read once a day, and any other each time, since it may have been replaced. */
export class AuthorityWatch {
  private readonly soundAtMs = new Map<string, number>();
  private readonly findings = new Map<string, AuthorityFindings>();

  constructor(
    private readonly secrets: Pick<Secrets, 'get'>,
    private readonly logger: Pick<Logger, 'warn'>,
  ) {}

  /** Returns the ids of the clusters that have findings. */
  async among(clusterIds: readonly string[], now: Date): Promise<string[]> {
    for (const clusterId of clusterIds) {
      if (Math.abs(now.getTime() - (this.soundAtMs.get(clusterId) ?? -Infinity)) < DAY_MS) continue;
      try {
        this.note(clusterId, findingsOf(identityIn(await this.secrets.get(authorityReference(clusterId))).certificate, now), now);
      } catch (error) {
        // A CA that is made later is sound.
        if (error instanceof SecretNotFound) this.note(clusterId, {}, now);
        else this.logger.warn({ err: error, clusterId }, 'The CA of a cluster cannot be read; retrying.');
      }
    }
    return clusterIds.filter((id) => this.findings.has(id));
  }

  of(clusterId: string): AuthorityFindings {
    return this.findings.get(clusterId) ?? {};
  }

  private note(clusterId: string, findings: AuthorityFindings, now: Date): void {
    if (Object.keys(findings).length > 0) return void this.findings.set(clusterId, findings);
    this.findings.delete(clusterId);
    this.soundAtMs.set(clusterId, now.getTime());
  }
}

const findingsOf = (certificates: string, now: Date): AuthorityFindings => {
  const expiry = expiryOf(certificates);
  const isNear = expiry !== undefined && expiry.getTime() - now.getTime() < AUTHORITY_WARNING_DAYS * DAY_MS;
  return { ...(hasNamelessIssuer(certificates) && { hasNamelessAuthority: true }), ...(isNear && { authorityExpiresAt: expiry.toISOString() }) };
};
