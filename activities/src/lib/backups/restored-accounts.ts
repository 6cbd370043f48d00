// Brings the users and the change data capture of restored servers in line with what Holdfast shows.
import {
  backupSecretPrefix,
  clusterStream,
  loginOf,
  missingCaptureObjects,
  NO_CAPTURE_OBJECTS,
  SqlChangeRefused,
  userPasswordReference,
  type CaptureObjects,
  type CapturePublication,
  type ClusterEvent,
  type EventStore,
  type ExistingCluster,
  type RecordedFact,
  type SqlAdministration,
  type SqlTarget,
} from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { retainedNameOf } from './backup-secrets.js';
import { captureJob } from '../cluster/capture-job.js';
import { acceptedLogins, claimedNode, findSecret, memberOf, nodesInReach, unknownPassword, type ClusterAccess } from '../cluster/cluster-access.js';
import { partOf } from '../cluster/engine-drivers.js';
import { ConditionNotMet } from '../calls/failures.js';

export interface Restored {
  readonly clusters: ClusterAccess;
  readonly store: EventStore;
  readonly context: StepContext;
  readonly source: ExistingCluster;
  /** The data has all of the source's changes before this time. */
  readonly since: string;
}

/** Returns the users whose stored password works, and the others. */
export const adoptPasswords = async ({ clusters, context, source, since }: Restored): Promise<{ adopted: string[]; refused: string[] }> => {
  const { secrets } = clusters;
  const open = await clusters.open(context);
  const { id: clusterId, name, nodes } = open.cluster;
  const writerIds = nodes.filter(({ role, status }) => role !== 'replica' && status === 'active').map(({ id }) => id);
  const [writer] = await nodesInReach(open, writerIds);
  if (writer === undefined) throw new ConditionNotMet('no-primary', `No restored node of ${name} that accepts writes is reachable.`, undefined, false);
  const server = await claimedNode(open, memberOf(open.cluster, writer.name).id);
  const [driver, target] = [partOf(open, 'sql'), { server, credentials: await clusters.credentials(context) }];
  const found = { adopted: [] as string[], refused: [] as string[] };
  for (const { user, setAt } of source.userPasswords ?? []) {
    const password =
      (await findSecret(secrets, userPasswordReference(source.id, user))) ?? (await findSecret(secrets, backupSecretPrefix(source.id) + retainedNameOf(user)));
    const toSet = (value: string) => (): Promise<string> => server.machine.assertFencingToken().then(() => value);
    // An older password that the data lacks was changed in SQL, and that change stands.
    const works =
      password !== undefined &&
      ((await driver.hasPassword(target, user, password)) || (setAt >= since && (await reset(driver, target, user, toSet(password)))));
    if (works && source.id !== clusterId) await secrets.ensure(userPasswordReference(clusterId, user), () => Promise.resolve(password));
    found[works ? 'adopted' : 'refused'].push(user);
  }
  return found;
};

/** Returns false if the data has no such user, or only one that Holdfast must not change. */
const reset = async (driver: SqlAdministration, target: SqlTarget, name: string, password: () => Promise<string>): Promise<boolean> => {
  const change = { action: 'reset password', name } as const;
  try {
    await driver.check(target, change);
  } catch (error) {
    if (error instanceof SqlChangeRefused) return false;
    throw error;
  }
  await driver.apply(target, change, password);
  return true;
};

/** @param kept absent if capture is to be off */
export const adoptCapture = async (restored: Restored, kept: CaptureObjects | undefined): Promise<void> => {
  const { clusters, context } = restored;
  const open = await clusters.open(context);
  const driver = open.engine.changeCapture;
  if (driver === undefined) return;
  const job = await captureJob(open, await clusters.credentials(context));
  const former = { publications: await formerPublications(restored), slots: [] };
  await job.primary.machine.assertFencingToken();
  if (kept === undefined) return driver.disable(job, former);
  await driver.drop(job, missingCaptureObjects(former, kept));
  const login = loginOf(open.cluster, 'cdc');
  await clusters.secrets.ensure(login.reference);
  await driver.enable(job, await acceptedLogins(clusters.secrets, login, unknownPassword), NO_CAPTURE_OBJECTS);
  const absent = missingCaptureObjects(kept, await driver.read(job.primary, job.credentials.superuser));
  const { publications } = missingCaptureObjects(kept, absent);
  const data = { clusterId: context.clusterId, reference: login.reference, publications, slots: [] };
  await clusters.ledger.record(context, [{ type: 'ChangeCaptureEnabled', data }]);
};

const PAGE = 1_000;

/** Those that Holdfast had created for the source, and not yet dropped at the data's time. Its state knows only the present ones. */
const formerPublications = async ({ store, source, since }: Restored): Promise<CapturePublication[]> => {
  let publications: CapturePublication[] = [];
  for (let fromVersion = 0; ;) {
    const facts = (await store.readStream(clusterStream(source.id), { fromVersion, limit: PAGE })) as readonly RecordedFact<ClusterEvent>[];
    for (const fact of facts) {
      const event = fact as ClusterEvent;
      if (event.type === 'ChangeCaptureEnabled') publications.push(...event.data.publications);
      if (event.type === 'ChangeCaptureDisabled' && fact.at < since) publications = [];
      fromVersion = fact.version + 1;
    }
    if (facts.length < PAGE) return publications;
  }
};
