import { Badge, Button, Text } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, type Cluster } from '../api/client.js';
import { useLive } from '../api/live.js';
import { Loaded, Row, Section } from '../parts/page.js';

/** What the cluster's machines and servers say now. */
export const SecurityCheck = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const query = useLive({
    key: ['security', cluster.id],
    load: ({ signal }) => answer(api.GET('/v1/clusters/{cluster}/security', { params: { path: { cluster: cluster.id } }, signal })),
    isVolatile: true,
  });
  const again = (
    <Button variant="default" onClick={() => void query.refetch()}>
      Check again
    </Button>
  );
  return (
    <Section title="Security check" description="What is open or unencrypted, according to the servers." actions={again}>
      <Loaded query={query} lines={2}>
        {({ findings, listeners }) =>
          findings.length === 0 ? (
            <Text>Nothing was found. All {listeners.length} listening ports are known.</Text>
          ) : (
            <div className="rows">
              {findings.map(({ verdict, machines, found, advice }) => (
                <Row key={found} title={`${machines.join(', ') || cluster.name}: ${found}`} description={advice}>
                  <Badge color={verdict === 'bad' ? 'red' : 'orange'}>{verdict === 'bad' ? 'Fix' : 'Review'}</Badge>
                </Row>
              ))}
            </div>
          )
        }
      </Loaded>
    </Section>
  );
};
