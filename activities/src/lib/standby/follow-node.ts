// Makes one node of a standby follow its source, by the cheapest way that works.
import { eraOf, type EngineNode, type Following, type Rejoined, type StandbyDriver } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { accessFor, type Ports } from '../backups/backup-jobs.js';
import { attachForRestore } from '../backups/restore-access.js';
import { ConditionNotMet, problemOf } from '../calls/failures.js';
import { cancellationSignal, meanwhile, showProgress } from '../calls/poll.js';
import type { ClusterAccess, OpenCluster } from '../cluster/cluster-access.js';
import { partOf, replicated } from '../cluster/engine-drivers.js';
import { admitSource, linkToSource, primaryOfSource } from './source.js';

export interface NodeToFollow extends Following {
  readonly ports: Ports;
  readonly context: StepContext;
  /** With the engine's own driver. */
  readonly from: OpenCluster;
  /** It was the primary of its site, or a copy of it was interrupted. */
  readonly mustRejoin: boolean;
  /** Whether the source has changed since its settings were adopted. */
  readonly isOutdated?: () => Promise<boolean>;
  /** The step has only minutes, so it must neither copy data nor replay the archive. */
  readonly isBrief?: boolean;
}

const LOOK_INTERVAL_MS = 2_000;

/** Returns undefined if the node has kept all its data. */
export const followNode = async (clusters: ClusterAccess, job: NodeToFollow): Promise<Rejoined | undefined> => {
  const { node, source, credentials, signal, from } = job;
  if (!job.mustRejoin && (await followAsItIs(job))) return undefined;
  if (job.isBrief) throw new ConditionNotMet('standby-behind', `${node.name} must be repaired first, since it cannot follow with its data.`, node.name, true);
  await admitSource(clusters, job.context, from, node);
  return replicated(from).rejoinAsReplica(node, source, credentials, signal, showProgress());
};

const followAsItIs = async (job: Omit<NodeToFollow, 'mustRejoin'>): Promise<boolean> => {
  const way = await connect(job);
  return (way === 'lacks-log' && !job.isBrief && (await replayArchive(job)) ? await connect(job) : way) === 'follows';
};

/** Stops waiting when the source changes: the node may need that change to connect, such as a new CA, and only the next repair brings it. */
const connect = async (job: Omit<NodeToFollow, 'mustRejoin'>): ReturnType<StandbyDriver['follow']> => {
  const outdated = new AbortController();
  const following = partOf(job.from, 'standby').follow({ ...job, signal: AbortSignal.any([job.signal, outdated.signal]) });
  const changed = new ConditionNotMet('standby-behind', `${job.from.cluster.name} has changed meanwhile, so another repair follows.`, job.node.name, false);
  return meanwhile(following, LOOK_INTERVAL_MS, async () => {
    if ((await job.isOutdated?.()) === true) outdated.abort(changed);
  });
};

/** Starts a node of a stopped standby, and fetches the log that it lacks before the stop. A copy would have the later commits too. */
export const reachStop = async (clusters: ClusterAccess, ports: Ports, context: StepContext, open: OpenCluster, node: EngineNode): Promise<void> => {
  const credentials = await clusters.credentials(context);
  await replicated(open).start(node, credentials);
  const probe = partOf(open, 'standby').probe(node, credentials.superuser);
  const seen = await probe.look().finally(() => probe.close());
  if (seen.reachable && seen.link !== 'broken') return;
  const from = await linkToSource(clusters, context, open.cluster);
  if (await followAsItIs({ node, source: await primaryOfSource(from), credentials, signal: cancellationSignal(), ports, context, from })) return;
  const sentence = `${node.name} cannot reach its stop, since ${from.cluster.name} no longer has the log before it. Restore a backup to that time.`;
  throw new ConditionNotMet('standby-behind', sentence, node.name, true);
};

/** Returns false if the source archives no log. Throws if its repository is away: the node's data is worth more than a quick copy. */
const replayArchive = async (job: Omit<NodeToFollow, 'mustRejoin'>): Promise<boolean> => {
  const { node, from, ports, context } = job;
  const [driver, access] = [partOf(from, 'standby'), accessFor(ports, context, from.cluster.id)];
  const { repositories, archiveId } = await access.read();
  const archive = repositories.find(({ id }) => id === archiveId);
  if (archive === undefined || driver.replayArchive === undefined) return false;
  try {
    await driver.replayArchive({ ...job, repository: await attachForRestore(access, archive, node.machine, eraOf(from.cluster)) });
  } finally {
    const problem = await problemOf(async () => (await access.open(archive)).detach(node.machine));
    if (problem !== undefined) Context.current().log.warn('A node has kept the login of its source’s repository.', { node: node.name, problem });
  }
  return true;
};

export const sentenceFor = ({ name, standby }: EngineNode, { way, kept }: Rejoined): string | undefined => {
  if (way === 'as-is') return undefined;
  const preserved = kept?.contents === 'data' ? ` To read its former data: ./holdfast nodes inspect ${name}` : kept && ` Its former log is in ${kept.path}.`;
  const delayed = standby?.delayMs === undefined ? '' : ', so its delay begins anew from the present data';
  return `${name} was ${way === 'rewind' ? 'rewound' : 'copied again'}${delayed}.${preserved ?? ''}`;
};
