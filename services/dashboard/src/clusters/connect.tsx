import { Group, Text } from '@mantine/core';
import { IconKey, IconPlugConnected } from '@tabler/icons-react';
import { lazy, Suspense, useState, type ReactNode } from 'react';
import type { Cluster } from '../api/client.js';
import { Dialog } from '../operations/operation-controls.js';
import { ActionButton, Copyable } from '../parts/controls.js';
import { Facts, Section } from '../parts/page.js';
import { EndpointPlace } from './endpoint.js';

const Details = lazy(async () => ({ default: (await import('./connection-details.js')).ConnectionDetails }));

const whyNotConnect = ({ endpoint, seeds = [] }: Cluster): string | undefined =>
  endpoint === undefined && seeds.length === 0 ? 'The cluster has no addresses yet.' : undefined;

/** The main button of a cluster. */
export const ConnectButton = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <ActionButton permission="cluster.read" whyNot={whyNotConnect(cluster)} leftSection={<IconPlugConnected size={16} />} onClick={() => setOpen(true)}>
        Connect
      </ActionButton>
      <Dialog opened={isOpen} onClose={() => setOpen(false)} title={`Connect to ${cluster.name}`} size={680}>
        <Suspense><Details cluster={cluster} /></Suspense>
      </Dialog>
    </>
  );
};

/** A button that shows and hides the connection details with a password. @param user the only user; by default any, beginning with the application's */
export const ShowCredentials = ({ cluster, user, what = 'credentials' }: { cluster: Cluster; user?: string; what?: string }): ReactNode => {
  const [isShown, setShown] = useState(false);
  const permission = user === undefined ? 'credentials.read' : 'credentials.administrator';
  return (
    <>
      {isShown && <Suspense><Details cluster={cluster} {...(user && { user })} withPassword /></Suspense>}
      <Group gap="xs">
        <ActionButton permission={permission} whyNot={whyNotConnect(cluster)} variant="light" leftSection={<IconKey size={16} />} onClick={() => setShown(!isShown)}>
          {isShown ? 'Hide' : 'Show'} {what}
        </ActionButton>
      </Group>
      {!isShown && <Text size="xs" c="dimmed">The audit log records who views a password.</Text>}
    </>
  );
};

/** The addresses of a cluster, and its credentials on request. */
export const Connect = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { endpoint, seeds } = cluster;
  const publicNameAt = (port: number): string[] | undefined =>
    port === endpoint?.pooledPort && endpoint.publicCertificate ? [endpoint.publicCertificate.name] : undefined;
  const hostsAt = (port: number): string => (publicNameAt(port) ?? endpoint?.hosts ?? [endpoint?.host]).map((host) => `${host}:${port}`).join();
  const at = (port: number | undefined, what: string): ReactNode =>
    port !== undefined && <Copyable text={hostsAt(port)} shown={hostsAt(port).replaceAll(',', ', ')} what={`the ${what} address`} />;
  return (
    <Section title="Connect" description={whyNotConnect(cluster)}>
      <Facts>
        {{
          [cluster.standby ? 'Read-write after a switch' : 'Read-write']: at(endpoint?.readWritePort, 'read-write'),
          'Read-only': at(endpoint?.readOnlyPort, 'read-only'),
          Pooled: at(endpoint?.pooledPort, 'pooled'),
          Network: cluster.private && 'Only the cloud’s private network',
          Endpoint: endpoint && <EndpointPlace endpoint={endpoint} />,
          'Seed nodes': seeds?.[0] && <Copyable text={seeds.join(',')} what="the seed nodes" />,
        }}
      </Facts>
      <ShowCredentials cluster={cluster} />
    </Section>
  );
};
