import type { HoldingsEvent } from '@holdfast/domain';

/** The audit's sentences about what a cluster has at its cloud. */
export const OF_HOLDINGS: { readonly [E in HoldingsEvent as E['type']]: (data: E['data']) => string } = {
  CloudMachineOrdered: ({ name, size, provider, region }) => `A machine of size ${size} was ordered for ${name} at ${provider} in ${region}`,
  CloudServerRequested: ({ name }) => `The cloud was asked to create the machine of ${name}`,
  CloudServerRefused: ({ name, code }) => `The cloud did not create the machine of ${name} (${code})`,
  CloudServerCreated: ({ name, server }) => `The cloud created server ${server.id} for ${name}`,
  CloudMachineReached: ({ name, contact }) =>
    contact.nextHostKey === undefined
      ? `The machine of ${name} answered at ${contact.publicAddress}, and its key ${contact.hostKey} was pinned`
      : `The key ${contact.nextHostKey} was made for the machine of ${name}`,
  CloudMachineReady: ({ name }) => `The machine of ${name} is ready`,
  CloudMachineQuarantined: ({ name }) => `The machine of ${name} was quarantined`,
  CloudMachineGivenUp: ({ name }) => `The machine of ${name} is to be deleted`,
  CloudMachineDeleted: ({ name }) => `The machine of ${name} was deleted`,
  CloudOrderChecked: ({ name }) => `The account was cleared of surplus servers for ${name}`,
  CloudAddressRequested: () => 'The cloud was asked for a floating address',
  CloudAddressReserved: ({ address }) => `The floating address ${address.address} was reserved`,
  CloudAddressGivenUp: () => 'The floating address is no longer needed',
  CloudAddressReleased: () => 'The floating address was released',
  CloudAddressMoving: ({ name }) => `The cloud was asked to move the floating address to ${name}`,
  CloudAddressMoved: ({ name }) => `The floating address arrived at ${name}`,
  CloudFirewallRequested: () => 'The cloud was asked to change the cluster’s firewall',
  CloudFirewallSet: ({ digest }) => `The cloud’s firewall ${digest === undefined ? 'admits every address' : 'carries the allowlist'}`,
  CloudResourcesRemoved: () => 'The cluster’s remaining cloud resources were deleted',
};
