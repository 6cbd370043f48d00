// Asks a machine what listens on it and what its packet filter covers, and its server for weak accounts.
import { findDriver } from '@holdfast/activities';
import { allNodesOf, endpointMachineId, messageOf, traitsOfProvider, type ExistingCluster, type Machine, type MachineExposure } from '@holdfast/domain';
import { listenersCommand, parseListeners } from '@holdfast/infra/listeners';
import { asEvidence, serverAndLogin } from '../../shared/node-probe.js';
import type { SamplerParts } from './sampler.js';

type Parts = Pick<SamplerParts, 'engines' | 'secrets'>;

const LIST_MS = 7_000;
const NAMES_MAX = 1_000;

export const readExposure = async (parts: Parts, cluster: ExistingCluster, machine: Machine): Promise<MachineExposure> => {
  const [{ stdout }, filteredPorts, accounts] = await Promise.all([
    machine.run({ argv: listenersCommand(), isShort: true, timeoutMs: LIST_MS }),
    machine.firewall?.filteredPorts(),
    readAccounts(parts, cluster, machine.id),
  ]);
  const { listeners, ...disk } = parseListeners(stdout, traitsOfProvider(cluster.provider).isOnLoopback ? 'held' : 'machine');
  return { listeners, ...(machine.id !== endpointMachineId(cluster.id) && disk), ...(filteredPorts && { filteredPorts }), ...accounts };
};

/** A server that is down does not hide its machine's ports. */
const readAccounts = async ({ engines, secrets }: Parts, cluster: ExistingCluster, nodeId: string): Promise<Partial<MachineExposure>> => {
  const [node, monitor] = [allNodesOf(cluster).find(({ id }) => id === nodeId), findDriver(engines, cluster)?.monitor];
  if (node === undefined || monitor?.weakAccounts === undefined) return {};
  const shown = (names: readonly string[]): string[] => names.slice(0, NAMES_MAX).map(asEvidence);
  try {
    const asked = await serverAndLogin(secrets, cluster, node);
    const [{ passwordless, superusers, plaintext }, isOpenToPeers = false] = await Promise.all([
      monitor.weakAccounts(...asked),
      monitor.isOpenToPeers?.(...asked),
    ]);
    return { accounts: { passwordless: shown(passwordless), superusers: shown(superusers), plaintext: shown(plaintext) }, isOpenToPeers };
  } catch (error) {
    return { accountsProblem: asEvidence(messageOf(error)) };
  }
};
