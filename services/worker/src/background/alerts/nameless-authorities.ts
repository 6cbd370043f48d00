import { authorityReference, identityIn, SecretNotFound, type Secrets } from '@holdfast/domain';
import { hasNamelessIssuer } from '@holdfast/infra/certificates';
import type { Logger } from 'pino';

/** Finds the clusters whose CA has no name. Reads each CA once, since a cluster keeps it. */
export class NamelessAuthorities {
  private readonly known = new Map<string, boolean>();

  constructor(
    private readonly secrets: Pick<Secrets, 'get'>,
    private readonly logger: Pick<Logger, 'warn'>,
  ) {}

  async among(clusterIds: readonly string[]): Promise<string[]> {
    for (const clusterId of clusterIds.filter((id) => !this.known.has(id))) {
      try {
        this.known.set(clusterId, hasNamelessIssuer(identityIn(await this.secrets.get(authorityReference(clusterId))).certificate));
      } catch (error) {
        // A CA that is made later has a name.
        if (error instanceof SecretNotFound) this.known.set(clusterId, false);
        else this.logger.warn({ err: error, clusterId }, 'The CA of a cluster cannot be read; retrying.');
      }
    }
    return clusterIds.filter((id) => this.has(id));
  }

  has(clusterId: string): boolean {
    return this.known.get(clusterId) === true;
  }
}
