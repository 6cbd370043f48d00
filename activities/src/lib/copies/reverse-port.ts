import { createHash } from 'node:crypto';
import type { ClusterShape } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';

const [FIRST_PORT, PORTS] = [30_000, 2_000];

/**
 * The port of a migration's relay to its source, on a cloud: the firewall there is set before any migration exists. It differs between clusters,
 * since a migration recognises its own relay by the port.
 */
export const reversePortOf = ({ id, engine, cloudAccountId }: Pick<ClusterShape, 'id' | 'engine' | 'cloudAccountId'>): number | undefined =>
  cloudAccountId !== undefined && traitsOf(engine).migration.hasRelay === true
    ? FIRST_PORT + (createHash('sha256').update(id).digest().readUInt32BE() % PORTS)
    : undefined;
