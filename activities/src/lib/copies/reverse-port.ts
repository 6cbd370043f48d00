import { createHash } from 'node:crypto';
import { RELAY_PORTS, type ClusterShape } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';

/**
 * The port of a migration's relay to its source, on a cloud: the firewall there is set before any migration exists. It differs between clusters,
 * since a migration recognises its own relay by the port.
 */
export const reversePortOf = ({ id, engine, cloudAccountId }: Pick<ClusterShape, 'id' | 'engine' | 'cloudAccountId'>): number | undefined =>
  cloudAccountId !== undefined && traitsOf(engine).migration.hasRelay === true
    ? RELAY_PORTS.first + (createHash('sha256').update(id).digest().readUInt32BE() % RELAY_PORTS.count)
    : undefined;
