import { setTimeout as delay } from 'node:timers/promises';
import { isIPv4 } from 'node:net';
import { clusterIdOfMachine, isWanted, isWithin, messageOf, SharedRuns, wantedOrder, type MachineOrder, type Told } from '@holdfast/domain';
import { CONTROLLERS } from '../debian/debian-firewall.js';
import { tellHost } from '../ssh/hosts.js';
import type { CloudParts } from './cloud-parts.js';
import { isInStep, readAdmitted, rulesFor, settingFirewall } from './firewall-rules.js';
import { siteName } from './labels.js';
import type { MachineLinks } from './machine-links.js';

/** An operation holds the cluster's lock, so it waits no longer for the cloud. */
const WAIT_MS = 20_000;
const ASK_MS = 5_000;
/** A failover may be waiting, and the machine may be lost. */
const URGENT_ASK_MS = 1_000;
const ADMITTED_MS = 60_000;
/** As many as a machine keeps. */
const ADDRESSES_MAX = 50;
const ROUNDS_MAX = 5;

/** Returns the addresses from which Holdfast has logged in to a machine, including this computer's. */
export type AskAddresses = (order: MachineOrder) => Promise<readonly string[]>;

/** The machine's own firewall admits the same addresses, so the cloud's shuts out no worker that the machine lets in. */
export const askingOver =
  (links: MachineLinks): AskAddresses =>
  async (order) => {
    if (order.contact === undefined) return [];
    const { machine, transport } = links.to(order, order.contact);
    await machine.firewall.admitHoldfast();
    const question = { script: '[ ! -e "$1" ] || cat "$1"', args: [CONTROLLERS], timeoutMs: ASK_MS };
    const said = await tellHost(transport, `Reading the firewall of ${order.name}`, question);
    return [...said.matchAll(/holdfast4 \{ (\S+) \}/g)].flatMap(([, address = '']) => (isIPv4(address) ? address : [])).slice(-ADDRESSES_MAX);
  };

/** Keeps each cluster's firewall at its cloud in step with the recorded allowlist. */
export class CloudFirewalls {
  private readonly runs = new SharedRuns();
  private readonly askedAt = new Map<string, number>();

  constructor(
    private readonly parts: CloudParts,
    private readonly ask: AskAddresses,
    /** Throws if another control plane has taken the cluster over. The cloud would accept this one's allowlist all the same. */
    private readonly requireOurs: (clusterId: string) => Promise<void>,
    private readonly waitMs = WAIT_MS,
  ) {}

  /**
   * Never throws. The work goes on after the wait, and `sweep` repeats it after a failure.
   *
   * @param when `always` also if the events say that the firewall is in step: after a recovery, they may be older than it
   */
  async update(clusterId: string, when: 'if-needed' | 'always' = 'if-needed'): Promise<Told> {
    const behind = (why: string): Told => {
      const effect = 'The machines enforce the allowlist, but the cloud’s firewall does not have it yet, so added addresses may not get through.';
      return { notice: `${effect} Holdfast retries every five minutes. ${why}` };
    };
    const updated = this.converge(clusterId, when === 'always').catch((error: unknown) => {
      this.parts.warn(error, `The cloud's firewall of cluster ${clusterId} does not have its allowlist yet.`);
      return behind(messageOf(error));
    });
    return Promise.race([updated, delay(this.waitMs, behind('The cloud has not confirmed the change.'), { ref: false })]);
  }

  /** Asks no machine and no cloud about a firewall that is in step. One from an earlier release is open, and gets its list here. */
  async sweep(clusterId: string): Promise<void> {
    const admitted = await readAdmitted(this.parts.ledger, clusterId);
    if (!isInStep(admitted) || (admitted.clients.length > 0 && admitted.holdfastAddresses.length === 0)) await this.update(clusterId);
  }

  /** Adds this computer, if the firewall is not open and lacks it. Never throws. */
  async admitHoldfast(machineId: string): Promise<void> {
    if (performance.now() - (this.askedAt.get(machineId) ?? -Infinity) < ADMITTED_MS) return;
    const clusterId = clusterIdOfMachine(machineId);
    const admit = async (order: MachineOrder, known: readonly string[]): Promise<void> => {
      const asked = this.addressesOn(order);
      const admitted = asked.then(async (addresses) => {
        const added = addresses?.filter((address) => !known.includes(address)) ?? [];
        if (added.length === 0) return;
        const { allowlist = [] } = await this.parts.ledger.readAccess(clusterId);
        const updated = this.update(clusterId);
        // A failover need not wait for the cloud to admit what the allowlist admits.
        if (!added.every((address) => isWithin(allowlist, address))) await updated;
      });
      if (await Promise.race([asked, delay(URGENT_ASK_MS, undefined, { ref: false })])) await admitted;
    };
    try {
      const holdings = await this.parts.ledger.read(clusterId);
      const order = wantedOrder(holdings, machineId);
      if (order === undefined || holdings.firewall === undefined) return;
      this.askedAt.set(machineId, performance.now());
      await admit(order, holdings.firewall.holdfastAddresses);
    } catch (error) {
      this.parts.warn(error, `This computer could not be added to the cloud's firewall of cluster ${clusterId}.`);
    }
  }

  /** Asks the machines again after each change: a worker may have logged in meanwhile, and found the firewall still open. */
  private async converge(clusterId: string, isForced: boolean): Promise<Told> {
    for (let told: Told, round = 0; round < ROUNDS_MAX; round += 1) {
      const hasMachines = await this.recordAddresses(clusterId);
      if (!hasMachines || (!(isForced && round === 0) && isInStep(await readAdmitted(this.parts.ledger, clusterId)))) return told;
      await this.requireOurs(clusterId);
      told = await this.runs.run(clusterId, () => this.set(clusterId));
    }
    throw new Error('The machines keep telling other addresses from which Holdfast connects.');
  }

  /** Returns false if the cluster has no machine left. An address is dropped only when every machine has answered without it. */
  private async recordAddresses(clusterId: string): Promise<boolean> {
    const { ledger } = this.parts;
    const orders = (await ledger.read(clusterId)).orders.filter(({ status, quarantinedAt }) => status === 'ready' && quarantinedAt === undefined);
    if (orders.length === 0 || (await ledger.readAccess(clusterId)).allowlist === undefined) return orders.length > 0;
    const answers = await Promise.all(orders.map((order) => this.addressesOn(order)));
    await ledger.change(clusterId, ({ firewall }) => {
      const before = firewall?.holdfastAddresses ?? [];
      const told = answers.flatMap((addresses) => [...new Set(addresses ?? before)]);
      // Each machine has just admitted this computer, so a true address has two witnesses. One machine alone could open the firewall.
      const witnessesMin = Math.min(2, answers.filter((addresses) => addresses !== undefined).length);
      const isTrue = (address: string): boolean => before.includes(address) || told.filter((each) => each === address).length >= witnessesMin;
      const holdfastAddresses = [...new Set(told)].filter(isTrue).sort();
      if (holdfastAddresses.length === 0) throw new Error('No machine has told from which address Holdfast connects.');
      return holdfastAddresses.join() === before.join() ? undefined : { type: 'CloudFirewallRequested', data: { clusterId, holdfastAddresses } };
    });
    return true;
  }

  /** Undefined if the machine gives no answer. */
  private addressesOn(order: MachineOrder): Promise<readonly string[] | undefined> {
    const asked = this.ask(order).catch((error: unknown) => void this.parts.warn(error, `${order.name} has not told Holdfast's addresses.`));
    return Promise.race([asked, delay(ASK_MS, undefined, { ref: false })]);
  }

  /** A cluster can have a firewall in each of its regions. */
  private set(clusterId: string): Promise<Told> {
    const { ledger, accounts, secrets } = this.parts;
    return settingFirewall(ledger, clusterId, async (admitted) => {
      const orders = (await ledger.read(clusterId)).orders.filter(isWanted);
      const byFirewall = new Map(orders.flatMap(({ request, ...order }) => (request ? [[request.site.firewall.id, { ...order, ...request.site }]] : [])));
      let told: Told;
      for (const { accountId, region, firewall, publicPorts } of byFirewall.values()) {
        const cloud = await accounts.open(accountId);
        const { isWider, ...rules } = rulesFor(cloud, publicPorts, admitted);
        await cloud.setFirewall(firewall, { ...(await siteName(secrets, clusterId, region)), ...rules });
        if (isWider) told = { notice: 'The list is too long for the cloud’s firewall, which admits wider ranges. The machines enforce the exact list.' };
      }
      return told;
    });
  }
}
