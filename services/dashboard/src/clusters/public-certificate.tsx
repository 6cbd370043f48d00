import { Group } from '@mantine/core';
import type { ReactNode } from 'react';
import type { Cluster } from '../api/client.js';
import { OperationButton } from '../operations/operation-controls.js';
import { Time } from '../parts/format.js';
import { Row } from '../parts/page.js';

/** Only for a cluster with a pooled address. */
export const PublicCertificate = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { name, endpoint } = cluster;
  if (endpoint?.pooledPort === undefined) return null;
  const shown = endpoint.publicCertificate;
  const description = shown ? (
    <>
      The pooled address has one for {shown.name}. It expires <Time at={shown.expiresAt} />, and is renewed before that.
    </>
  ) : (
    'With one, clients of the pooled address need no CA file.'
  );
  const verb = shown ? 'Renew' : 'Order certificate';
  return (
    <Row title="Public certificate" description={description}>
      <Group gap="xs">
        <OperationButton
          wish={{ command: 'clusters enable-acme', verb, title: `Order a public certificate for ${name}`, cluster, ask: shown ? ['newKey'] : [] }}
          whyNot={endpoint.dnsName === undefined ? 'The cluster has no DNS name.' : undefined}
        />
        {shown && <OperationButton wish={{ command: 'clusters disable-acme', verb: 'Remove', title: `Remove the public certificate of ${name}`, cluster }} />}
      </Group>
    </Row>
  );
};
