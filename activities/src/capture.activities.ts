import { setTimeout as delay } from 'node:timers/promises';
import {
  loginOf,
  LOGINS,
  missingCaptureObjects,
  NO_CAPTURE_OBJECTS,
  rotationReference,
  servingPrimaryOf,
  type CaptureJob,
  type CaptureObjects,
  type CaptureStatus,
  type ChangeCapture,
  type ExistingCluster,
  type Told,
} from '@holdfast/domain';
import type { CaptureCalls, StepContext } from '@holdfast/workflows/contracts';
import { disableCdc } from '@holdfast/workflows/operations';
import { captureJob } from './lib/cluster/capture-job.js';
import { acceptedLogins, claimedNode, unknownPassword, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { partOf } from './lib/cluster/engine-drivers.js';
import { problemOf, Refused, toApplicationFailure } from './lib/calls/failures.js';
import { whilePrimaryLives } from './lib/failover/lost-node.js';
import { ensureOperationPassword } from './lib/security/operation-password.js';

/** A failover may be waiting for the lock. */
const UNDO_READ_MS = 5_000;

/** Manages the login, publications and slots of change data capture. */
export class CaptureActivities implements CaptureCalls {
  constructor(private readonly clusters: ClusterAccess) {}

  preflightCapture(context: StepContext, wanted: CaptureObjects): Promise<{ absent: CaptureObjects }> {
    return onPrimary(this.clusters, context, async (driver, job) => {
      const whyNot = await driver.whyNot(job, wanted);
      if (whyNot !== undefined) throw new Refused({ code: 'capture-refused', detail: whyNot });
      return { absent: missingCaptureObjects(wanted, await statusOf(driver, job)) };
    });
  }

  enableCapture(context: StepContext, wanted: CaptureObjects): Promise<{ reference: string; notice?: string }> {
    const { secrets } = this.clusters;
    return onPrimary(this.clusters, context, async (driver, job, { logins }) => {
      const login = logins?.cdc ?? { user: LOGINS.cdc.user, reference: await ensureOperationPassword(this.clusters, context) };
      // Also replaces a password that was lost, as after a recovery of the control plane.
      if (logins?.cdc !== undefined) await secrets.ensure(login.reference);
      return { reference: login.reference, ...(await driver.enable(job, await acceptedLogins(secrets, login, unknownPassword), wanted)) };
    });
  }

  async withdrawCapture(context: StepContext, created: CaptureObjects): Promise<Told> {
    let told: Told;
    try {
      await onPrimary(this.clusters, context, async (driver, job, { changeCapture }) => {
        await driver.drop(job, created);
        if (changeCapture !== undefined) return;
        // Disabling drops all slots, and after a recovery of the control plane consumers may have some although the events say that capture is off.
        const { slots } = await statusOf(driver, job);
        if (slots.every(({ isLost, isActive }) => isLost && !isActive)) await driver.disable(job, created);
      });
    } catch (error) {
      // Waiting would keep a replica from taking over.
      if (toApplicationFailure(error).type !== 'primary-lost') throw error;
      told = { notice: leftOnSuccessor(created) };
    }
    await this.clusters.secrets.destroy(rotationReference(context.clusterId, context.operationId));
    return told;
  }

  disableCapture(context: StepContext): Promise<void> {
    return onPrimary(this.clusters, context, (driver, job, { changeCapture = NO_CAPTURE_OBJECTS }) => driver.disable(job, changeCapture));
  }

  preflightSlotDrop(context: StepContext, name: string, force: boolean): Promise<void> {
    return onPrimary(this.clusters, context, async (driver, job, cluster) => {
      const { slots } = await statusOf(driver, job);
      const slot = slots.find((each) => each.name === name);
      if (slot?.isActive === true && !force) {
        throw new Refused({ code: 'slot-active', detail: `A consumer is connected to the slot ${name} of ${cluster.name}. Stop it first, or add --force.` });
      }
      // A recorded slot that the server no longer has is only forgotten.
      if (slot !== undefined || cluster.changeCapture?.slots.some((each) => each.name === name) === true) return;
      const known = slots.length === 0 ? 'none' : slots.map((each) => each.name).join(', ');
      throw new Refused({ code: 'unknown-slot', detail: `Cluster ${cluster.name} has no slot ${name}. It has: ${known}.` });
    });
  }

  dropCaptureSlot(context: StepContext, name: string): Promise<void> {
    return onPrimary(this.clusters, context, async (driver, job) => {
      const { slots } = await statusOf(driver, job);
      await driver.drop(job, { publications: [], slots: slots.filter((slot) => slot.name === name) });
    });
  }

  async recordDroppedSlots(context: StepContext, names: readonly string[]): Promise<{ notice: string }> {
    const [open, { superuser }] = [await this.clusters.open(context), await this.clusters.credentials(context)];
    let gone: readonly string[] = [];
    const reading = problemOf(async () => {
      const { slots } = await partOf(open, 'changeCapture').read(await claimedNode(open, servingPrimaryOf(open.cluster).id), superuser);
      gone = names.filter((name) => slots.every((slot) => slot.name !== name));
    });
    const problem = await Promise.race([reading, delay(UNDO_READ_MS, 'The primary does not answer.', { ref: false })]);
    const advice = 'The removal may have taken effect. If ./holdfast clusters cdc show still lists what was to be removed, run the operation again.';
    if (problem !== undefined) return { notice: `${advice} The slots could not be checked: ${problem}` };
    for (const slot of gone) await this.clusters.ledger.record(context, [{ type: 'CaptureSlotDropped', data: { clusterId: context.clusterId, slot } }]);
    const state = open.cluster.busyWith?.kind === disableCdc.name ? await restoreLogin(this.clusters, context) : advice;
    return { notice: gone.length === 0 ? state : `Slots that are already gone: ${gone.join(', ')}. ${state}` };
  }
}

/** Capture stays recorded as on, so its login and publications have to work. A new slot would hide that its consumer has missed changes. */
const restoreLogin = async (clusters: ClusterAccess, context: StepContext): Promise<string> => {
  const problem = await problemOf(() =>
    onPrimary(clusters, context, async (driver, job, cluster) => {
      const logins = await acceptedLogins(clusters.secrets, loginOf(cluster, 'cdc'), unknownPassword);
      await driver.enable(job, logins, { publications: cluster.changeCapture?.publications ?? [], slots: [] });
    }),
  );
  return problem === undefined ? 'Capture stays on, with its login and publications.' : `The login may be gone: enable or disable capture again. ${problem}`;
};

const leftOnSuccessor = ({ publications, slots }: CaptureObjects): string => {
  const left = [...publications.map(({ name }) => `the publication ${name}`), ...slots.map(({ name }) => `the slot ${name}`), `the login ${LOGINS.cdc.user}`];
  return `The primary is lost, so its successor may still have ${left.join(', ')}. After the failover, enable change data capture again to use or remove them.`;
};

const statusOf = (driver: ChangeCapture, { primary, credentials }: CaptureJob): Promise<CaptureStatus> => driver.read(primary, credentials.superuser);

const onPrimary = async <R>(
  clusters: ClusterAccess,
  context: StepContext,
  work: (driver: ChangeCapture, job: CaptureJob, cluster: ExistingCluster) => Promise<R>,
): Promise<R> => {
  const open = await clusters.open(context);
  const [driver, credentials] = [partOf(open, 'changeCapture'), await clusters.credentials(context)];
  return whilePrimaryLives(open, servingPrimaryOf(open.cluster).id, credentials, async () => work(driver, await captureJob(open, credentials), open.cluster));
};
