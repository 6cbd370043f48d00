import { setTimeout as delay } from 'node:timers/promises';
import type { ProviderRegistry } from '@holdfast/activities';
import { MachineUnreachable, traitsOfProvider } from '@holdfast/domain';
import { LeaseProbe } from '@holdfast/infra/providers/debian';

/** If the lease server does not respond, its machine is checked through the provider, which is slower. */
const ASK_MACHINE_INTERVAL_MS = 10_000;
const ASK_MACHINE_MS_MAX = 2_000;
/** How many commands a failover runs at once on one machine. */
const SESSIONS = 3;

interface Known {
  readonly address: string;
  readonly probe: LeaseProbe;
  hasAnswered: boolean;
  asked: { readonly at: number; readonly answers: boolean };
}

/** A machine that runs a lease server. */
export interface LeaseServer {
  readonly id: string;
  readonly address?: string;
}

/** Asks the machines of one cluster whether they are up, and when they have granted a lease last. */
export class MachineWatch {
  private readonly known = new Map<string, Known>();
  private openedAt = -Infinity;

  /** @param providerNow the name of the cluster's provider */
  constructor(
    private readonly providers: ProviderRegistry,
    private readonly providerNow: () => string | undefined,
  ) {}

  /** Returns the milliseconds since the machine's last grant; undefined if its lease server does not respond. */
  async look(machine: LeaseServer): Promise<number | undefined> {
    const known = this.of(machine);
    // A probe that is closed meanwhile gets no answer.
    const grantedMsAgo = await known.probe.look().catch(() => undefined);
    if (grantedMsAgo !== undefined) known.hasAnswered = true;
    return grantedMsAgo;
  }

  /**
   * Reports whether the machine answers nothing. The silence of a lease server that has never responded says nothing: it may be blocked from here.
   * @param isQuiet whether its grantor no longer hears it either, which spares a new watcher the wait for the provider
   */
  async isSilent(provider: string, machine: LeaseServer, isQuiet?: () => Promise<boolean>): Promise<boolean> {
    if ((await this.look(machine)) !== undefined) return false;
    return this.of(machine).hasAnswered || (await isQuiet?.()) === true || !(await this.answersProvider(provider, machine));
  }

  /** Reports whether the machine is up although its lease server does not respond. */
  async answersProvider(provider: string, machine: LeaseServer): Promise<boolean> {
    const known = this.of(machine);
    if (performance.now() - known.asked.at < ASK_MACHINE_INTERVAL_MS) return known.asked.answers;
    const asked = this.providers[provider]?.get(machine.id).then((found) => found.metrics());
    const answers = await Promise.race([asked?.then(Boolean, () => false) ?? false, delay(ASK_MACHINE_MS_MAX, false)]);
    known.asked = { at: performance.now(), answers };
    return answers;
  }

  /** Opens sessions for a failover that may follow, and that reports what fails here. Rarely, since a renewal is also late on a busy network. */
  async openSessions(provider: string, machines: readonly LeaseServer[]): Promise<void> {
    if (performance.now() - this.openedAt < ASK_MACHINE_INTERVAL_MS) return;
    this.openedAt = performance.now();
    await Promise.allSettled(
      machines.map(async ({ id }) => {
        const machine = await this.providers[provider]?.get(id);
        await Promise.all(Array.from({ length: SESSIONS }, async () => machine?.ping?.()));
      }),
    );
  }

  /** See `Machine.hasCrashed`. Only Holdfast's own supervisor can tell, and other machines would be asked over the network. */
  async hasCrashed(provider: string, { id }: LeaseServer): Promise<boolean> {
    if (traitsOfProvider(provider).supervisor !== 'holdfast') return false;
    try {
      return (await (await this.providers[provider]?.get(id))?.hasCrashed?.()) === true;
    } catch (error) {
      if (error instanceof MachineUnreachable) return false;
      throw error;
    }
  }

  /** Closes the probes of all other machines. */
  keepOnly(ids: readonly string[]): void {
    for (const [id, { probe }] of this.known) {
      if (ids.includes(id)) continue;
      probe.close();
      this.known.delete(id);
    }
  }

  private of({ id, address = '' }: LeaseServer): Known {
    const before = this.known.get(id);
    if (before?.address === address) return before;
    before?.probe.close();
    const readKey = async (): Promise<string | undefined> => (await this.providers[this.providerNow() ?? '']?.get(id))?.leases?.watchKey();
    const known = { address, probe: new LeaseProbe(address, readKey), hasAnswered: false, asked: { at: -Infinity, answers: false } };
    this.known.set(id, known);
    return known;
  }
}
