import {
  allEncrypt,
  AuthorityRefused,
  authorityAtStage,
  authorityReference,
  identityIn,
  inputReference,
  MachineUnreachable,
  nextAuthorityReference,
  SecretNotFound,
  topologyOf,
  certificateNames,
  type AuthorityStage,
  type ExistingCluster,
  type Identity,
  type NextAuthority,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { AuthorityActivities, StepContext } from '@holdfast/workflows/contracts';
import { ConditionNotMet } from './lib/calls/failures.js';
import { reconnecting } from './lib/calls/poll.js';
import { memberOf, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { startPool } from './lib/endpoints/pool.js';
import { unlessHung } from './lib/failover/hung-calls.js';
import type { Certifier } from './lib/security/certifier.js';
import { replaceSecret } from './lib/security/replace-secret.js';

/** Replaces a cluster's CA. */
export class AuthorityReplacement implements AuthorityActivities {
  private readonly clusters: ClusterAccess;

  constructor(private readonly certifier: Certifier) {
    this.clusters = certifier.clusters;
  }

  async prepareAuthority(context: StepContext, isImported: boolean): Promise<NextAuthority> {
    const { ledger, secrets } = this.clusters;
    const cluster = await ledger.held(context);
    const reference = nextAuthorityReference(cluster.id, context.operationId);
    const stored = await secrets.ensure(reference, async () => {
      // A name of its own, since some clients choose among trusted CAs by name alone.
      const { key, certificate } = isImported
        ? await this.#imported(context, cluster)
        : await this.certifier.makeAuthority(cluster, context.operationId.slice(-6));
      return key + certificate;
    });
    await secrets.destroy(inputReference(cluster.id, context.operationId, ''));
    return { reference, ...this.certifier.issuer.describe(identityIn(stored)) };
  }

  async discardAuthority(context: StepContext): Promise<void> {
    const { clusterId, operationId } = context;
    await this.clusters.ledger.held(context);
    for (const prefix of [inputReference(clusterId, operationId, ''), nextAuthorityReference(clusterId, operationId)])
      await this.clusters.secrets.destroy(prefix);
  }

  async stageAuthority(context: StepContext, reference: string, stage: AuthorityStage): Promise<void> {
    const [own, next] = [authorityReference(context.clusterId), await this.clusters.secrets.get(reference)];
    await replaceSecret(this.clusters, context, own, (present) => {
      if (present === undefined) throw new SecretNotFound(own);
      const { key, certificate } = authorityAtStage(identityIn(present), identityIn(next), stage);
      return key + certificate;
    });
  }

  async certifyAll(context: StepContext, nodeIds?: readonly string[]): Promise<void> {
    const open = await this.clusters.open(context);
    const { id: clusterId, nodes, pool } = open.cluster;
    const credentials = await this.clusters.credentials(context);
    for (const { id: nodeId, name } of nodeIds?.map((id) => memberOf(open.cluster, id)) ?? nodes) {
      const certificate = await requireCertified(name, () => reconnecting(() => this.certifier.certify(open, nodeId, { refuseClear: false, credentials })));
      await this.clusters.ledger.record(context, [{ type: 'NodeCertified', data: { clusterId, nodeId, ...certificate } }]);
    }
    if (nodeIds !== undefined || pool?.certificate === undefined || !allEncrypt(open.cluster)) return;
    const started = await requireCertified('The pool', () => unlessHung(open, () => startPool(this.certifier, open)));
    await this.clusters.ledger.record(context, [{ type: 'PoolOpened', data: { clusterId, ...started.pool } }]);
  }

  async #imported({ operationId }: StepContext, cluster: ExistingCluster): Promise<Identity> {
    const read = (field: string): Promise<string> => this.clusters.secrets.get(inputReference(cluster.id, operationId, field));
    const given = { key: await read('key'), certificate: await read('certificate') };
    const addresses = [...new Set(cluster.nodes.flatMap((node) => certificateNames(cluster, node)))];
    const { peers } = traitsOf(cluster.engine);
    const present = identityIn(await this.clusters.secrets.get(authorityReference(cluster.id)));
    const apart = { replacedKey: present.key, ...(peers?.trustsOnlySigners === true && { apartFrom: present.certificate }) };
    const use = { addresses, now: this.certifier.clock.now(), mustBeRoot: !topologyOf(cluster).hasOnePrimary && peers === undefined };
    try {
      return await this.certifier.issuer.importAuthority(given, { ...use, ...apart });
    } catch (error) {
      throw error instanceof AuthorityRefused ? new ConditionNotMet('invalid-ca', `The CA was refused. ${error.message}`, undefined, true) : error;
    }
  }
}

/** A server that misses a stage would later be refused by the others, so the replacement stops. */
const requireCertified = async <T>(name: string, certify: () => Promise<T | null>): Promise<T> => {
  const missed = (why: string): Error =>
    new ConditionNotMet(
      'node-not-certified',
      `${name} got no certificate, because ${why}. Repair or remove it, and run clusters retire-ca again.`,
      undefined,
      true,
    );
  try {
    const result = await certify();
    if (result === null) throw missed('its server takes none');
    return result;
  } catch (error) {
    throw error instanceof MachineUnreachable ? missed('its machine is unreachable') : error;
  }
};
