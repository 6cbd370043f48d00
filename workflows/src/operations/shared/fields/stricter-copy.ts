// Options that make a copy stricter than its source, so that it meets the project's policies although the source did not.
import { allowlistFaults, isWideOpen, type DeployClusterInput, type ExistingCluster, type Refusal } from '@holdfast/domain';
import type { InputOf } from '../../../lib/operation.js';
import { invalid } from '../../../lib/plan-operation.js';

export const STRICTER_FIELDS = {
  allow: { type: 'networks', option: '--allow <address>', description: 'An address or range that may connect, if the source is open to all.' },
  replication: { type: 'choice', of: ['sync'], option: '--sync', means: 'sync', description: 'Synchronous replication. Default: as the source.' },
} as const;

type Asked = InputOf<typeof STRICTER_FIELDS>;

/** A copy must not open restricted data to other addresses: that change may need an approval. */
export const refuseWiderCopy = ({ name, allowlist }: ExistingCluster, { allow = [] }: Asked): Refusal | undefined => {
  const detail = `The copy gets the allowlist of ${name}. Leave out --allow, and change the copy's list afterwards.`;
  if (allow.length > 0 && !isWideOpen(allowlist)) return invalid({ field: 'allow', code: 'allowlist-is-inherited', detail });
  const [fault, ...others] = allowlistFaults(allow, {}, undefined);
  return fault && invalid(fault, ...others);
};

export const stricterChoiceOf = ({ allow = [], replication }: Asked): Partial<DeployClusterInput> => ({
  ...(allow.length > 0 && { allowlist: allow }),
  ...(replication && { replication }),
});
