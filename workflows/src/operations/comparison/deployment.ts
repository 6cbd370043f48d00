// What is chosen when a cluster is deployed, and cannot be changed by a document afterwards.
import {
  canonicalEndpointChoice,
  canonicalLocaleChoice,
  isSingleNode,
  LOGINS,
  NO_BACKUPS,
  PRIVATE_RANGES,
  SHOWN_ACCOUNTS,
  type BucketChoice,
  type ClusterShape,
  type ExistingCluster,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { deployCluster } from '../clusters/deploy-cluster.js';
import type { ClusterDocument } from './document.js';
import { defined, withCluster, withPlannedNodes, wrong } from './findings.js';
import type { Aspect, ClusterState, DocumentRefusal, Finding, Outcome, Surroundings } from './findings.js';
import { versionIn } from './version.js';

/** The deployment of a document whose name is free. */
export const deploymentOf = (wanted: ClusterDocument): Finding => {
  const { name, engine, allowlist = [], extensions = [], backups, bucketSecret, bucketKeyId } = wanted;
  if (engine === undefined) return wrong('engine', 'required', `There is no cluster ${name}. To create it, give its engine.`);
  if ((bucketKeyId === undefined) !== (bucketSecret === undefined)) {
    return wrong(bucketSecret ? 'bucketKeyId' : 'bucketSecret', 'bucket-key-incomplete', 'Give both the id and the secret of the bucket’s access key.');
  }
  const input = defined({
    ...Object.fromEntries(Object.entries(wanted).filter(([field]) => field in deployCluster.input)),
    version: versionIn(wanted, engine),
    allow: allowlist.length === 0 ? undefined : allowlist,
    extensions: extensions.length === 0 ? undefined : extensions,
    noBackups: backups?.repositories.length === 0 || undefined,
    private: wanted.private === true || undefined,
    bucketSecret: undefined,
  });
  return {
    step: {
      key: 'deploy',
      field: 'name',
      summary: `Deploy the ${engine} cluster ${name}.`,
      call: { operation: deployCluster, input },
      ...(bucketSecret && { secrets: [{ field: 'bucketSecret', ...bucketSecret }] }),
      after: (_, planned) => deployed(allowlist.length === 0 && wanted.private === true ? PRIVATE_RANGES : allowlist, planned),
    },
  };
};

export const deployed = (allowlist: readonly string[], planned: Outcome): ClusterState => {
  const cluster = { ...(planned.shape as ClusterShape), operations: {}, ...(allowlist.length > 0 && { allowlist }) };
  const { database, user } = LOGINS.application;
  const sql = {
    users: SHOWN_ACCOUNTS.map((name) => ({ name, isProtected: true })),
    databases: [{ name: database, isProtected: true, ...(traitsOf(cluster.engine).hasLocales && { owner: user }) }],
  };
  return withCluster(withPlannedNodes({ cluster, backups: NO_BACKUPS, sql }, planned), { status: 'running' });
};

const COPY = 'Holdfast never replaces a cluster. Correct the document, or create a cluster of another name and migrate or restore the data into it.';

const labelsInWords = (labels: Readonly<Record<string, string>> = {}): string =>
  Object.entries(labels)
    .map(([name, value]) => `${name}=${value}`)
    .sort()
    .join(', ') || 'none';

/** Refuses each field that differs and that no change of a document can reach. */
export const fixedFieldRefusals = (
  wanted: ClusterDocument,
  cluster: ExistingCluster,
  { accountName }: Pick<Surroundings, 'accountName'>,
): DocumentRefusal[] => {
  const { name, endpointOnNodes, cloudAccountId } = cluster;
  const { hasLocales } = traitsOf(cluster.engine);
  const { encoding = hasLocales ? 'UTF8' : undefined, locale = hasLocales ? (encoding === 'UTF8' ? 'C.UTF-8' : 'C') : undefined } = cluster;
  const asked = { ...wanted, ...canonicalLocaleChoice(wanted), ...canonicalEndpointChoice(wanted) };
  const account = wanted.account?.toLowerCase();
  // A restored cluster has its source's bucket, which its own events do not name.
  const { bucket = asked.bucket, bucketEndpoint = asked.bucketEndpoint, bucketRegion = asked.bucketRegion } = cluster as BucketChoice;
  const moving = `Correct the document, or see ./holdfast clusters move-endpoint ${name} --help.`;
  const pairs: readonly (readonly [field: string, wants: unknown, has: unknown, advice?: string])[] = [
    ['engine', asked.engine, cluster.engine],
    ['provider', asked.provider, cluster.provider],
    ['region', asked.region, cluster.region],
    ['account', account === accountName ? undefined : account, cloudAccountId],
    ['private', asked.private, cluster.private === true],
    ['locale', asked.locale, locale],
    ['encoding', asked.encoding, encoding],
    ['hostLabels', asked.hostLabels && labelsInWords(asked.hostLabels), labelsInWords(cluster.hostLabels)],
    ['zones', asked.zones, cluster.zones],
    ['bucket', asked.bucket, bucket],
    ['bucketEndpoint', asked.bucketEndpoint, bucketEndpoint],
    ['bucketRegion', asked.bucketRegion, bucketRegion],
    ['endpoint', asked.endpoint, endpointOnNodes === undefined ? 'machine' : 'nodes', moving],
    ['address', asked.address, endpointOnNodes?.address, moving],
    ['dnsName', asked.dnsName, endpointOnNodes?.dnsName, moving],
  ];
  return pairs
    .filter(([, wants, has]) => wants !== undefined && wants !== has)
    .map(([field, wants, has = 'none', advice = COPY]) => ({
      field,
      code: 'cannot-change',
      detail: `The ${field} of ${name} is ${String(has)}, and a document cannot change it to ${String(wants)}. ${advice}`,
    }));
};

/** The mode follows the number of nodes between `single` and the others, so it is compared after they have changed. */
export const mode: Aspect = ({ mode: wants, nodes }, { cluster }) => {
  if (wants === undefined || wants === cluster.mode) return [];
  const refusal = (detail: string): Finding[] => [{ refusal: { field: 'mode', code: 'cannot-change', detail }, isFinal: false }];
  const followsNodes = isSingleNode(cluster) || isSingleNode({ mode: wants });
  if (followsNodes && nodes === cluster.nodes.length) {
    return refusal(`${nodes === 1 ? 'One node needs' : `${nodes} nodes need`} mode ${cluster.mode}, not ${wants}. Change the mode, or leave it out.`);
  }
  const advice = followsNodes ? 'It follows the number of nodes: leave it out, or change that too.' : COPY;
  return refusal(`The mode of ${cluster.name} is ${cluster.mode}, and a document cannot change it to ${wants}. ${advice}`);
};
