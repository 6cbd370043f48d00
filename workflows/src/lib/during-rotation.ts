import { unfinishedRotationId, type ClusterShape, type Refusal } from '@holdfast/domain';

/** These give one password to a program or to the owner, derive logins from it, or set nodes aside that the rotation would miss. */
export const NOT_DURING_ROTATION: readonly string[] = ['upgrade-cluster', 'start-migration', 'restore-in-place', 'release-cluster'];

/** Refuses an operation while the servers may differ in Holdfast's passwords. */
export const rotationRefusal = (kind: string, cluster: ClusterShape): Refusal | undefined => {
  if (unfinishedRotationId(cluster) === undefined || !NOT_DURING_ROTATION.includes(kind)) return undefined;
  const remedy = `Repair or remove any node that is down, and run ./holdfast clusters rotate-passwords ${cluster.name} --finish`;
  return { kind: 'conflict', code: 'rotation-unfinished', detail: `${kind} cannot run while the passwords of ${cluster.name} are being replaced. ${remedy}` };
};
