// Makes one node of a standby follow its source, by the cheapest way that works.
import { eraOf, type EngineNode, type Following, type Rejoined } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { accessFor, type Ports } from '../backups/backup-jobs.js';
import { attachForRestore } from '../backups/restore-access.js';
import { problemOf } from '../calls/failures.js';
import { showProgress } from '../calls/poll.js';
import type { OpenCluster } from '../cluster/cluster-access.js';
import { partOf, replicated } from '../cluster/engine-drivers.js';

export interface NodeToFollow extends Following {
  readonly ports: Ports;
  readonly context: StepContext;
  /** With the engine's own driver. */
  readonly from: OpenCluster;
  /** It was the primary of its site, or a copy of it was interrupted. */
  readonly mustRejoin: boolean;
}

/** Returns undefined if the node has kept all its data. */
export const followNode = async (job: NodeToFollow): Promise<Rejoined | undefined> => {
  const { node, source, credentials, signal, from } = job;
  const driver = partOf(from, 'standby');
  if (!job.mustRejoin) {
    let way = await driver.follow(job);
    if (way === 'lacks-log' && (await replayArchive(job))) way = await driver.follow(job);
    if (way === 'follows') return undefined;
  }
  return replicated(from).rejoinAsReplica(node, source, credentials, signal, showProgress());
};

/** Returns false if the source archives no log. Throws if its repository is away: the node's data is worth more than a quick copy. */
const replayArchive = async (job: NodeToFollow): Promise<boolean> => {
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

export const sentenceFor = ({ name }: EngineNode, { way, kept }: Rejoined): string | undefined => {
  if (way === 'as-is') return undefined;
  const preserved = kept?.contents === 'data' ? ` To read its former data: ./holdfast nodes inspect ${name}` : kept && ` Its former log is in ${kept.path}.`;
  return `${name} was ${way === 'rewind' ? 'rewound' : 'copied again'}.${preserved ?? ''}`;
};
