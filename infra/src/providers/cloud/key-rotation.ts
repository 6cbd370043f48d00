import { KeysNotReplaced, type MachineContact, type MachineOrder, type Told } from '@holdfast/domain';
import { reaching } from '../ssh/hosts.js';
import { KeyedServer, LoginKey, onAll, replaceHostKey, whileLocked } from '../ssh/key-replacement.js';
import type { CloudParts } from './cloud-parts.js';
import { about } from './holdings-ledger.js';
import { siteName } from './labels.js';
import { loginKeyReference } from './machine-keys.js';

/** Replaces the login key of a cluster's machines, and each one's host key. */
export const rotateKeys = async (parts: CloudParts, clusterId: string): Promise<Told> => {
  const { ledger, secrets } = parts;
  const { orders } = await ledger.read(clusterId);
  const awake = orders.filter(({ quarantinedAt }) => quarantinedAt === undefined);
  const booting = awake.find(({ status }) => status === 'ordered');
  if (booting !== undefined) {
    throw new KeysNotReplaced(
      'keys-not-replaceable',
      `The machine of ${booting.name} is not ready, and would keep the former key. Repeat once it is ready or deleted.`,
    );
  }
  const ready = awake.filter(({ status }) => status === 'ready');
  const [first] = ready;
  if (first === undefined) return undefined;
  const reference = loginKeyReference(first);
  await reaching(`of cluster ${clusterId}`, async () =>
    whileLocked(ready.map(serverOf), await secrets.get(reference), async (assertHeld) => {
      // Read again, since an earlier attempt may have ended while this one waited for the locks.
      const machines = await onAll(ready, (order) => ledger.advance(order).then((now) => ({ order: now, server: serverOf(now) })));
      const login = new LoginKey(
        secrets,
        reference,
        machines.map(({ server }) => server),
      );
      const next = await login.replace(assertHeld);
      await login.removeFormer();
      await onAll(machines, ({ order, server }) => {
        const announce = (nextHostKey: string): Promise<unknown> => changeContact(parts, order, (contact) => ({ ...contact, nextHostKey }));
        const pin = (hostKey: string): Promise<unknown> => changeContact(parts, order, ({ nextHostKey: _, ...contact }) => ({ ...contact, hostKey }));
        return replaceHostKey(server, next, { announce, pin }, assertHeld);
      });
    }),
  );
  await unregisterKeys(parts, clusterId);
  const asleep = orders.filter(({ status, quarantinedAt }) => status === 'ready' && quarantinedAt !== undefined).map(({ name }) => name);
  return asleep.length === 0 ? undefined : { notice: `A quarantined machine keeps the former key, so Holdfast can only delete it: ${asleep.join(', ')}.` };
};

const serverOf = ({ name, machineId, contact }: MachineOrder): KeyedServer => {
  const { publicAddress, hostKey, nextHostKey } = contact as MachineContact;
  return new KeyedServer(name, { hostId: machineId, address: publicAddress, port: 22, user: 'root' }, [hostKey, nextHostKey ?? []].flat());
};

const changeContact = ({ ledger }: CloudParts, order: MachineOrder, change: (contact: MachineContact) => MachineContact): Promise<unknown> =>
  ledger.advance(order, ({ contact }) => contact && { type: 'CloudMachineReached', data: { ...about(order), contact: change(contact) } });

/** The next order registers the new key. */
const unregisterKeys = async ({ ledger, accounts, secrets }: CloudParts, clusterId: string): Promise<void> => {
  for (const { accountId, region } of (await ledger.read(clusterId)).places) {
    const cloud = await accounts.open(accountId);
    const found = await cloud.findResources(region, (await siteName(secrets, clusterId, region)).labels);
    for (const key of found.filter(({ kind }) => kind === 'key')) await cloud.remove(key);
  }
};
