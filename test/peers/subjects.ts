import type { PeersMode } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { PeersSubject } from './peers-client.js';

export const subjectOf = async (engine: string): Promise<PeersSubject> => ((await import(`./${engine}/client.js`)) as { SUBJECT: PeersSubject }).SUBJECT;

export const modeOf = ({ engine, mode }: PeersSubject): PeersMode => {
  const found = traitsOf(engine).peers?.modes[mode];
  if (found === undefined) throw new Error(`${engine} has no peers in mode ${mode}.`);
  return found;
};

/** How many nodes suites and benchmarks begin with. */
export const nodesOf = ({ mode }: PeersSubject): number => (mode === 'single' ? 1 : 3);

export const copiesOf = (subject: PeersSubject): number => (modeOf(subject).keepsCopies ? nodesOf(subject) : 1);
