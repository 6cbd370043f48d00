import { changesAddresses, costOf, showPrice, traitsOfProvider, type ClusterNode } from '@holdfast/domain';
import type { RunbookGiven } from '../../lib/operation.js';

/** Lists a step only on a cloud whose machines lose their public addresses when they stop. */
export const updateAddresses = ({ cluster, step }: Pick<RunbookGiven, 'cluster' | 'step'>): void => {
  if (!changesAddresses(cluster)) return;
  step('update-addresses', {
    title: 'Record public addresses that have changed, and renew the certificates of those nodes.',
    deadline: '5m',
    isChained: false,
    do: ({ machines }) => machines.updateAddresses(),
    noUndo: 'The former addresses are gone.',
  });
};

/** Lists a step only on a cloud. It comes after the machines' own firewalls, so that a cloud that is down cannot keep anybody from being shut out. */
export const updateFirewall = ({ cluster, forwardStep }: Pick<RunbookGiven, 'cluster' | 'forwardStep'>): void => {
  if (cluster.cloud === undefined) return;
  forwardStep('update-firewall', {
    title: 'Give the cloud’s firewall the list. If the cloud does not answer, that is done later.',
    deadline: '2m',
    do: ({ machines }) => machines.updateFirewall(),
    skippable: 'by-watcher',
  });
};

/** Lists the steps that follow the creation of machines on a cloud. */
export const settleOnCloud = ({ cluster, step }: Pick<RunbookGiven, 'cluster' | 'step'>, nodes: readonly ClusterNode[]): void => {
  if (cluster.endpointOnNodes?.isFromCloud === true && cluster.status === 'deploying') {
    step('reserve-address', {
      title: 'Reserve a floating address for clients.',
      deadline: '1h',
      isChained: false,
      do: ({ machines }) => machines.reserveAddress(),
      noUndo: 'It is released with the last machine.',
    });
  }
  if (!traitsOfProvider(cluster.provider).cannotSpread) return;
  step('check-spread', {
    title: 'Check whether nodes share a physical host.',
    nodes,
    deadline: '1h',
    isChained: false,
    do: ({ machines }) => machines.checkSpread(nodes.map(({ id }) => id)),
    noUndo: 'It only reads.',
  });
};

/** What a replaced node goes on costing. Undefined unless it is on a cloud. */
export const billedInQuarantine = ({ name, cloud }: ClusterNode): string | undefined => {
  if (cloud === undefined) return undefined;
  const { total, currency } = costOf(cloud.charges[0], cloud.charges);
  const price = `Its full price is ${showPrice(total, currency)}; the plan's cost leaves that out.`;
  return `If the machine of ${name} exists, it is still billed during its 72 hours of quarantine. ${price}`;
};
