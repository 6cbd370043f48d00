import { Stack, Text } from '@mantine/core';
import type { ReactNode } from 'react';
import type { Cluster } from '../api/client.js';

type Endpoint = NonNullable<Cluster['endpoint']>;

/** What a node does for the endpoint, in a few words. */
export const endpointRolesOf = (endpoint: Endpoint | undefined, node: string): string | undefined => {
  if (endpoint?.formerHolders?.includes(node) === true) return 'Former endpoint';
  const grants = endpoint?.grantors?.includes(node) === true;
  if (endpoint?.holder === node) return grants ? 'Endpoint, grants leases' : 'Runs the endpoint';
  return grants ? 'Grants leases' : undefined;
};

/** Where the endpoint is, and what happens to its address when that machine is lost. */
export const EndpointPlace = ({ endpoint }: { endpoint: Endpoint }): ReactNode => {
  const { address, holder, grantors, moving, dnsName, formerHolders } = endpoint;
  if (holder === undefined) return 'On a dedicated machine';
  const name = dnsName === undefined ? '' : ` ${dnsName} points to it.`;
  const allNodes = dnsName === undefined ? ' It can move to any node, so give clients all of them.' : name;
  return (
    <Stack gap={2}>
      <span>{moving === true ? `${holder} holds ${address}, which moves if that node is lost.${name}` : `On ${holder}, at ${address}.${allNodes}`}</span>
      {endpoint.addressOn === 'primary' && <span>It follows the primary.</span>}
      {grantors !== undefined && <span>{grantors.join(' or ')} grants the primary’s leases.</span>}
      {formerHolders !== undefined && (
        <Text span inherit c="var(--bad)">
          The former endpoint on {formerHolders.join(', ')} is closed once {formerHolders.length === 1 ? 'that machine is' : 'those machines are'} reachable.
        </Text>
      )}
    </Stack>
  );
};
