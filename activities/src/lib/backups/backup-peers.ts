// A cluster of peers has one backup, which its driver takes, verifies and restores through all members.
import { peersModeOf, type AttachedRepository, type BackupJob, type EngineAndMode, type Machine, type Peers } from '@holdfast/domain';
import { specOf, traitsOf } from '@holdfast/engines/specs';
import { ConditionNotMet } from '../calls/failures.js';

export type WithPeers = Pick<BackupJob, 'cluster'>;

/** The job's `cluster`, if there are peers. A member gets the repository's login and key only when the driver asks for them. */
export const withPeers = (peers: Peers | undefined, attach: (machine: Machine) => Promise<AttachedRepository>): WithPeers => {
  if (peers === undefined) return {};
  const attached = new Map<string, Promise<AttachedRepository>>();
  return {
    cluster: {
      peers,
      repositoryOn: ({ name, machine }) => {
        const repository = attached.get(name) ?? attach(machine);
        attached.set(name, repository);
        return repository;
      },
    },
  };
};

/** @param consequence ends the sentence that names the unreachable members */
export const expectAllInReach = ({ clusterName, unreachable }: Peers, consequence: string): void => {
  if (unreachable.length === 0) return;
  const names = unreachable.map(({ name }) => name).join(', ');
  throw new ConditionNotMet(
    'node-not-answering',
    `Holdfast cannot reach ${names}, so ${consequence}. See ./holdfast clusters show ${clusterName}.`,
    undefined,
    false,
  );
};

/** Where the mode keeps copies, only the driver can tell whether the other members have all data. */
export const expectDataInReach = ({ engine, mode }: EngineAndMode, peers: Peers): void => {
  if (peersModeOf(specOf(engine), mode)?.keepsCopies !== true) expectAllInReach(peers, 'a backup would lack data');
};

/** Adds to a notice about a backup's data what a restore gives, if the engine says that. */
export const withRestoreGives = ({ engine }: EngineAndMode, notice: string): string => [notice, traitsOf(engine).peers?.restoreGives ?? []].flat().join(' ');
