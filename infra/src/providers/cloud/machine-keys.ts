import { clusterIdOfMachine, type MachineOrder, type Secrets } from '@holdfast/domain';
import ssh2 from 'ssh2';
import { newKey } from '../ssh/key-pairs.js';
import { fingerprintOf } from '../ssh/ssh-transport.js';

/** Apart from the cluster's other secrets, since a quarantined machine outlives those. */
export const keysPrefix = (clusterId: string): string => `cloud/${clusterId}/`;
export const loginKeyReference = ({ machineId }: MachineOrder): string => `${keysPrefix(clusterIdOfMachine(machineId))}login`;
export const firstHostKeyReference = ({ machineId, orderId }: MachineOrder): string => `${keysPrefix(clusterIdOfMachine(machineId))}host/${orderId}`;

export interface KeyPair {
  readonly privateKey: string;
  readonly publicKey: string;
  readonly fingerprint: string;
}

export const ensureKey = async (secrets: Secrets, reference: string): Promise<KeyPair> => {
  const privateKey = await secrets.ensure(reference, async () => newKey());
  const parsed = ssh2.utils.parseKey(privateKey);
  if (parsed instanceof Error) throw new Error(`The secret ${reference} is not an SSH key.`);
  const blob = parsed.getPublicSSH();
  return { privateKey, publicKey: `${parsed.type} ${blob.toString('base64')}`, fingerprint: fingerprintOf(blob) };
};

/** For cloud-init. The cloud keeps it readable for the machine's life, so its only secret is a host key that serves for the first contact. */
export const userDataOf = async (secrets: Secrets, order: MachineOrder): Promise<string> => {
  const [login, host] = [await ensureKey(secrets, loginKeyReference(order)), await ensureKey(secrets, firstHostKeyReference(order))];
  const configuration = {
    users: [],
    disable_root: false,
    ssh_authorized_keys: [login.publicKey],
    ssh_deletekeys: true,
    ssh_keys: { ed25519_private: host.privateKey, ed25519_public: host.publicKey },
  };
  return `#cloud-config\n${JSON.stringify(configuration, undefined, 2)}\n`;
};
