import type { ReactNode } from 'react';
import type { Cluster } from '../api/client.js';
import { OperationButton } from '../operations/operation-controls.js';
import { Sentence } from '../parts/format.js';
import { offersOf, type Offer } from './wishes.js';

/** A command with one name and no option but its project. */
const COMMAND = /((?:\.\/)?holdfast (?:--project \S+ )?[a-z]+ [a-z-]+ [a-z0-9-]+(?![a-z0-9-]| --))/;

export const namesCommand = (text: string): boolean => COMMAND.test(text);

/** A sentence of the API, in which a command that a button of this cluster runs is replaced by that button. */
export const Advice = ({ cluster, children }: { cluster: Cluster; children: string }): ReactNode => {
  const offers: Offer[] = Object.values(offersOf(cluster));
  return children.split(COMMAND).map((part, index) => {
    const offer = index % 2 === 0 ? undefined : offers.find(({ wish }) => part.endsWith(` ${wish.command} ${cluster.name}`));
    return offer === undefined ? (
      <Sentence key={index}>{part}</Sentence>
    ) : (
      <OperationButton key={index} wish={offer.wish} whyNot={offer.whyNot} size="compact-sm" />
    );
  });
};
