import { notifications } from '@mantine/notifications';
import type { ReactNode } from 'react';
import { answer, api, saveFile, type Cluster } from '../api/client.js';
import { ActionItem } from '../parts/controls.js';

/** Saves the same file as `holdfast clusters export`. */
const save = async ({ id, name }: Cluster): Promise<void> => {
  const [{ document, notes }, { stringify }] = await Promise.all([
    answer(api.GET('/v1/clusters/{cluster}/document', { params: { path: { cluster: id } } })),
    import('yaml'),
  ]);
  saveFile(`${name}.yaml`, stringify({ clusters: [document] }, { compat: 'yaml-1.1', lineWidth: 0 }));
  if (notes.length > 0) notifications.show({ color: 'yellow', title: `Notes on ${name}.yaml`, message: notes.join(' '), autoClose: false, role: 'status' });
};

const showError = ({ message }: Error): void => void notifications.show({ color: 'red', title: 'The cluster was not exported', message });

export const ExportItem = ({ cluster }: { cluster: Cluster }): ReactNode => (
  <ActionItem
    permission="cluster.read"
    whyNot={cluster.status === 'deploying' ? 'The cluster is not deployed yet.' : undefined}
    onClick={() => void save(cluster).catch(showError)}
  >
    Export
  </ActionItem>
);
