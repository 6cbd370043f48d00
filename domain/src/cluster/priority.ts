import type { ClusterNode } from './cluster.shape.js';

/** How much a node is wanted as the primary, most first. */
export const PRIORITIES = ['preferred', 'normal', 'never'] as const;
export type Priority = (typeof PRIORITIES)[number];

type Ranked = { readonly priority?: Priority | undefined };

export const priorityOf = ({ priority = 'normal' }: Ranked): Priority => priority;

export const mayBePromoted = ({ priority }: Ranked): boolean => priority !== 'never';

/** Sorts preferred nodes first, and those that are never promoted last. */
export const byPriority = (one: Ranked, other: Ranked): number => PRIORITIES.indexOf(priorityOf(one)) - PRIORITIES.indexOf(priorityOf(other));

/** The field for a node that takes this one's place. */
export const inheritedPriority = ({ priority = 'normal' }: Ranked): Pick<ClusterNode, 'priority'> => (priority === 'normal' ? {} : { priority });

export const howToAllowPromotion = (name: string): string => `./holdfast nodes set-priority ${name} --to normal`;

/** @param able the readings of the replicas that could take over. One that was promoted by hand still has to be recorded. */
export const whyNonePromoted = (nodes: readonly ClusterNode[], able: readonly { nodeId: string; condition: string }[]): string | undefined => {
  const barred = nodes.filter((node) => !mayBePromoted(node) && able.some(({ nodeId, condition }) => nodeId === node.id && condition !== 'wrong-role'));
  return barred.length < able.length ? undefined : barred.map(({ name }) => nonePromotedText(name))[0];
};

export const nonePromotedText = (name: string): string =>
  `Every replica that could take over has the priority never. Bring another node back, or run ${howToAllowPromotion(name)}`;
