import {
  CLUSTER_FOLD,
  POSITION_START,
  PositionLost,
  type AlertDescription,
  type ControlPlaneBackedUp,
  type EventStore,
  type RecordedFact,
} from '@holdfast/domain';
import { reportOwnAlert } from '../../shared/own-alerts.js';

const MADE = ['NodeProvisioned', 'EndpointProvisioned'];
const BACKED_UP = ['ControlPlaneBackedUp', 'ControlPlaneRecovered'];
const FOLLOWED = { types: [...MADE, ...BACKED_UP, 'ClusterDeleted', 'ClusterDiscarded'], limit: 1000 };
/** A schedule begins its backup within a minute. */
const GRACE_MS = 15 * 60_000;

/** Raises an alert while no backup of the control plane has some machine, since a recovered control plane could not operate it. */
export class NewMachines {
  private after = POSITION_START;
  private backupAt: string | undefined;
  /** The facts of the machines that the last backup lacks. */
  private made: RecordedFact[] = [];

  /** @param expectsBackups whether a control plane that was never backed up is reported too */
  constructor(
    private readonly store: EventStore,
    private readonly expectsBackups: boolean,
  ) {}

  async report(now: Date): Promise<void> {
    await this.follow();
    const overdue = new Set(this.made.filter(({ at }) => now.getTime() - Date.parse(at) >= GRACE_MS).map(({ stream }) => stream));
    const isFound = this.backupAt === undefined ? this.expectsBackups && (await this.outlivesHost(overdue)) : overdue.size > 0;
    await reportOwnAlert(this.store, 'new-machines', isFound ? this.described() : undefined, now);
  }

  private async follow(): Promise<void> {
    for (let isBehind = true; isBehind;) {
      const { facts, next } = await this.store.readAll({ ...FOLLOWED, after: this.after }).catch((error: unknown) => {
        if (error instanceof PositionLost) [this.after, this.backupAt, this.made] = [POSITION_START, undefined, []];
        throw error;
      });
      for (const fact of facts) this.note(fact);
      [this.after, isBehind] = [next, facts.length === FOLLOWED.limit];
    }
  }

  private note(fact: RecordedFact): void {
    if (MADE.includes(fact.type)) {
      this.made.push(fact);
    } else if (BACKED_UP.includes(fact.type)) {
      const { backupAt } = fact.data as ControlPlaneBackedUp['data'];
      [this.backupAt, this.made] = [backupAt, this.made.filter(({ at }) => Date.parse(at) > Date.parse(backupAt))];
    } else {
      this.made = this.made.filter(({ stream }) => stream !== fact.stream);
    }
  }

  /** Clusters on Holdfast's own host are lost with it, so who only tries Holdfast there gets no alert. Forgets those. */
  private async outlivesHost(streams: Iterable<string>): Promise<boolean> {
    for (const stream of streams) {
      const cluster = (await this.store.readState(stream, CLUSTER_FOLD))?.state;
      if (cluster?.status !== 'absent' && cluster?.workerHost === undefined) return true;
      this.made = this.made.filter((fact) => fact.stream !== stream);
    }
    return false;
  }

  private described(): AlertDescription {
    return {
      rule: 'no-backups',
      title: 'some machines are in none of its backups',
      evidence: this.backupAt === undefined ? 'No backup of the control plane is recorded.' : `Machines were created after its backup of ${this.backupAt}.`,
      advice: 'If the control plane is lost now, it can never operate those machines again. Back it up, best by a schedule, which follows every new machine.',
      command: './holdfast control-plane schedule --help',
    };
  }
}
