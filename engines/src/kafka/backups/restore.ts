// Fills a running, empty cluster from a backup. Clients are refused meanwhile: they would write between the restored messages.
import type { RestoreJob } from '@holdfast/domain';
import { accountsOf } from '../../kit/accounts.js';
import { BackupRefused, timeOn } from '../../kit/backup-workspace.js';
import { once } from '../../kit/resumable.js';
import { inheritRights } from '../accounts.js';
import { CLOSED } from '../closing.js';
import { withCluster } from '../cluster.js';
import { applyDefinitions, createTopics, promisesOf, readDefinitions, type Definitions } from '../definitions.js';
import { exceptAcls } from '../rights.js';
import { ALL_BROKERS, alterSettings, brokerSettings, TOPIC } from '../settings.js';
import { counted, topicsOf } from '../view.js';
import { CREATE_ACLS, DELETE_ACLS } from '../wire/requests.js';
import { asking, waitOf } from './asking.js';
import { load, translatedGroups, WHILE_LOADING, type Target } from './load.js';
import { withLongerRetention } from './retention.js';
import type { Brokers } from './steps.js';
import { newestOf, type Stored } from './stored.js';

interface Restored {
  readonly targets: readonly Target[];
  /** Says whose retention was raised. */
  readonly notice?: string | undefined;
}

/** @param share see `load` */
export const restoreInto = async (job: RestoreJob, brokers: Brokers, saved: Stored, share?: number): Promise<Restored> => {
  const { peers } = brokers;
  await once('topics', async () => {
    await asking(job, peers, (_, session) => session.ask(CREATE_ACLS, { acls: CLOSED }));
    await withCluster(peers, (cluster) => createTopics(cluster, saved, waitOf(job)));
  });
  const targets = await load(job, brokers, saved, share);
  const notice = await once('definitions', async () => {
    const parameters = await asking(job, peers, (_, session) => brokerSettings(session, ALL_BROKERS));
    const circumstances = { parameters, nowMs: await timeOn(job.node), backupMs: Date.parse(newestOf(job).consistentAt) };
    const { topics, notice: raised } = withLongerRetention(saved.topics, job.withoutJobs ? targets : [], circumstances);
    await define(job, brokers, { ...saved, topics, acls: [...saved.acls, ...CLOSED], groups: translatedGroups(saved, targets) }, topicsOf(targets));
    return raised;
  });
  await asking(job, peers, async (cluster, session) => {
    for (const { name, logins } of accountsOf(peers.credentials)) await inheritRights(session, name, logins, saved.users);
    await session.ask(DELETE_ACLS, { acls: exceptAcls(CLOSED, saved.acls) });
    await cluster.catchUp();
  });
  return { targets, notice };
};

const define = async (job: RestoreJob, { peers }: Brokers, wanted: Definitions, loadedTopics: readonly string[]): Promise<void> => {
  const [loaded, changed] = [new Set(loadedTopics), Object.keys(WHILE_LOADING)];
  const settings = wanted.topics
    .filter(({ name }) => loaded.has(name))
    .map(({ name, settings: own }) => [name, Object.fromEntries(changed.map((setting) => [setting, own[setting] ?? null]))] as const);
  await asking(job, peers, (_, session) => alterSettings(session, TOPIC, settings));
  await withCluster(peers, (cluster) => applyDefinitions(cluster, wanted, waitOf(job)));
  const given = new Set(promisesOf(await asking(job, peers, readDefinitions)));
  const missing = promisesOf(wanted).filter((promise) => !given.has(promise));
  if (missing.length > 0)
    throw new BackupRefused(job.node.name, `the restored server lacks ${counted(missing.length, 'item')} of the backup:`, missing.slice(0, 10));
};
