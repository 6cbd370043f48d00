import type { ClusterShape, MemberPorts } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';

/** The ports of a node that its allowlist opens to these peers alone. */
export const memberPortsOf = ({ engine, mode }: Pick<ClusterShape, 'engine' | 'mode'>, peers: readonly string[]): MemberPorts => ({
  ports: traitsOf(engine).memberPorts?.[mode] ?? [],
  addresses: peers,
});
