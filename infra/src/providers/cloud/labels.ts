import {
  CloudRefused,
  CLUSTER_LABEL,
  clusterIdOfMachine,
  INSTALLATION_LABEL,
  type CloudLabels,
  type CloudServer,
  type MachineOrder,
  type Secrets,
  type SiteName,
} from '@holdfast/domain';
import { installationId } from '../../hosts/index.js';

export const MACHINE_LABEL = 'holdfast-machine';
export const ORDER_LABEL = 'holdfast-order';
/** In milliseconds since 1970. Only on machines that no fact knows. */
export const QUARANTINE_LABEL = 'holdfast-quarantined';

export const installationLabels = async (secrets: Secrets): Promise<CloudLabels> => ({ [INSTALLATION_LABEL]: await installationId(secrets) });

/** Cluster ids come from names, so two installations in one account can have the same. */
export const siteName = async (secrets: Secrets, clusterId: string, region: string): Promise<SiteName> => {
  const installation = await installationId(secrets);
  return { region, name: `holdfast-${installation}-${clusterId}`, labels: { [INSTALLATION_LABEL]: installation, [CLUSTER_LABEL]: clusterId } };
};

export const machineLabels = async (secrets: Secrets, machineId: string): Promise<CloudLabels> => ({
  ...(await installationLabels(secrets)),
  [CLUSTER_LABEL]: clusterIdOfMachine(machineId),
  [MACHINE_LABEL]: machineId,
});

export const orderLabels = async (secrets: Secrets, { machineId, orderId }: MachineOrder): Promise<CloudLabels> => ({
  ...(await machineLabels(secrets, machineId)),
  [ORDER_LABEL]: orderId,
});

/** Whoever removes the installation's label takes a server out of Holdfast's hands. */
export const requireOurs = async (secrets: Secrets, { id, name, labels }: CloudServer): Promise<void> => {
  const installation = await installationId(secrets);
  if (labels[INSTALLATION_LABEL] === installation) return;
  throw new CloudRefused(
    'cloud-request-refused',
    `Server ${name} (${id}) no longer has the label ${INSTALLATION_LABEL} with the value ${installation}, so Holdfast leaves it alone. ` +
      'Add the label again, or delete the server in the cloud’s console.',
  );
};
