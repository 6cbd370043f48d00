import { resultOfProbe, type DrillResult, type StepProblem, type WriteProbeReading } from '@holdfast/domain';
import type { DrillActivities, StepContext } from '@holdfast/workflows/contracts';
import { ConditionNotMet } from './lib/calls/failures.js';
import { readUntil } from './lib/calls/poll.js';
import type { ClusterLedger } from './lib/cluster/cluster-ledger.js';
import type { WatchRecord } from './lib/cluster/watch-record.js';

/** Long enough for another worker to take over the watch, and for an address to move on a cloud. */
const POLLING = { timeoutMs: 45_000, intervalMs: 200 };
/** The watcher stores its readings once a second, so the first new one may still be about an earlier write. */
const NEW_READINGS = 2;

export class DrillActivitiesOnWatcher implements DrillActivities {
  constructor(
    private readonly ledger: ClusterLedger,
    private readonly watches: WatchRecord,
  ) {}

  async awaitProbe(context: StepContext): Promise<{ readonly probeId: string }> {
    const { name } = await this.ledger.held(context);
    const found = await writingProbe(this.watches, context);
    if ('probeId' in found) return { probeId: found.probeId };
    const advice = 'Nothing was changed. Check that the worker can reach that address.';
    throw new ConditionNotMet('probe-cannot-write', `The probe cannot write to the read-write address of ${name}. ${found.why} ${advice}`, undefined, true);
  }

  async measureDrill(context: StepContext, probeId: string): Promise<DrillResult & { readonly failsWith?: StepProblem }> {
    const { name } = await this.ledger.held(context);
    const found = await writingProbe(this.watches, context);
    if ('probeId' in found) return resultOfProbe(found, probeId);
    const message = `${name} has a new primary, but the probe cannot write to its read-write address. ${found.why} See ./holdfast clusters show ${name}.`;
    return { whyUnmeasured: 'its probe could not write afterwards', failsWith: { code: 'probe-cannot-write', message } };
  }
}

/** Waits until the operation's probe is seen to make progress. A reading that stands still may be that of a worker that has died. */
const writingProbe = async (watches: WatchRecord, { clusterId, operationId }: StepContext): Promise<WriteProbeReading | { readonly why: string }> => {
  const writeTimes = new Set<string | undefined>();
  const read = async (): Promise<WriteProbeReading | undefined> => {
    const probe = (await watches.kept(clusterId)).find(({ writeProbe }) => writeProbe?.operationId === operationId)?.writeProbe;
    writeTimes.add(probe?.lastWriteAt);
    return probe;
  };
  const isWriting = (probe?: WriteProbeReading): boolean => writeTimes.size > NEW_READINGS && probe?.lastWriteAt !== undefined && probe.problem === undefined;
  const probe = await readUntil(read, isWriting, POLLING);
  return probe !== undefined && isWriting(probe) ? probe : { why: probe?.problem ?? 'No worker is running the probe.' };
};
