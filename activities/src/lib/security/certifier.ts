import {
  allEncrypt,
  AUTHORITY_DAYS,
  authorityReference,
  CERTIFICATE_DAYS,
  certificateNames,
  DAY_MS,
  identityIn,
  type CertificateIssuer,
  type Clock,
  type EngineCredentials,
  type ExistingCluster,
  type Identity,
  type NodeCertificate,
  type ServerIdentity,
} from '@holdfast/domain';
import { claimedNode, findAuthority, memberOf, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';

const daysAfter = (date: Date, days: number): Date => new Date(date.getTime() + days * DAY_MS);

interface Certifying {
  readonly refuseClear: boolean;
  /** Absent before the server's first start. */
  readonly credentials?: EngineCredentials;
}

interface Issued {
  readonly identity: ServerIdentity;
  readonly certificate: NodeCertificate;
}

export class Certifier {
  constructor(
    readonly clusters: ClusterAccess,
    readonly issuer: CertificateIssuer,
    readonly clock: Clock,
  ) {}

  /** Gives the node a new key and certificate. Returns null if its server has no TLS support. */
  async certify(open: OpenCluster, nodeId: string, { refuseClear, credentials }: Certifying): Promise<NodeCertificate | null> {
    const { cluster } = open;
    const member = memberOf(cluster, nodeId);
    const { server } = open.engine;
    if (server.certify === undefined) return null;
    // Unencrypted connections that were allowed stay allowed, unless `refuseClear` is set.
    const onlyEncrypted = refuseClear || member.certificate?.onlyEncrypted === true;
    const { identity, certificate } = await this.issue(cluster, member.name, certificateNames(cluster, member), onlyEncrypted);
    return (await server.certify(await claimedNode(open, nodeId), identity, credentials)) ? certificate : null;
  }

  /** Returns undefined unless all serving nodes have a certificate: the pool must be able to connect to each. */
  async issueForPool(cluster: ExistingCluster): Promise<Issued | undefined> {
    return allEncrypt(cluster) ? this.issue(cluster, 'pool', certificateNames(cluster), true) : undefined;
  }

  /** Stores nothing. @param suffix is added to its name */
  makeAuthority({ name }: ExistingCluster, ...suffix: string[]): Promise<Identity> {
    const issuedAt = this.clock.now();
    return this.issuer.makeAuthority({ name: ['Holdfast', name, ...suffix].join(' '), issuedAt, expiresAt: daysAfter(issuedAt, AUTHORITY_DAYS) });
  }

  private async issue(cluster: ExistingCluster, name: string, names: string[], onlyEncrypted: boolean): Promise<Issued> {
    const authority = await this.authorityOf(cluster);
    const issuedAt = this.clock.now();
    const expiresAt = daysAfter(issuedAt, CERTIFICATE_DAYS);
    const identity = await this.issuer.issue(authority, { name, addresses: names, issuedAt, expiresAt });
    return {
      identity: { ...identity, authority: authority.certificate, onlyEncrypted },
      certificate: { issuedAt: issuedAt.toISOString(), expiresAt: expiresAt.toISOString(), names, onlyEncrypted },
    };
  }

  /** Returns the cluster's certificate authority, creating it on first use. */
  private async authorityOf(cluster: ExistingCluster): Promise<Identity> {
    const known = await findAuthority(this.clusters.secrets, cluster);
    if (known !== undefined) return known;
    const text = await this.clusters.secrets.ensure(authorityReference(cluster.id), async () => {
      const { key, certificate } = await this.makeAuthority(cluster);
      return key + certificate;
    });
    return identityIn(text);
  }
}
