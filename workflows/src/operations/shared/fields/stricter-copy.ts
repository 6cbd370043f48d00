// Options that make a copy stricter than its source, so that it meets the project's policies although the source did not.
import { allowlistFaults, isWideOpen, isWithin, PRIVATE_RANGES, type DeployClusterInput, type ExistingCluster, type Refusal } from '@holdfast/domain';
import type { InputOf } from '../../../lib/operation.js';
import { invalid } from '../../../lib/plan-operation.js';

export const STRICTER_FIELDS = {
  allow: { type: 'networks', option: '--allow <address>', description: 'An address or range that may connect, if the source is open to all.' },
  replication: { type: 'choice', of: ['sync'], option: '--sync', means: 'sync', description: 'Synchronous replication. Default: as the source.' },
} as const;

type Asked = InputOf<typeof STRICTER_FIELDS>;

/** A copy must not open restricted data to other addresses: that change may need an approval. */
export const refuseWiderCopy = (
  { name, allowlist = [] }: ExistingCluster,
  { allow = [], ...asked }: Asked & { readonly private?: true },
): Refusal | undefined => {
  const refuse = (field: string, remedy: string): Refusal =>
    invalid({ field, code: 'allowlist-is-inherited', detail: `A copy admits no address that ${name} refuses. ${remedy}` });
  if (allowlist.length > 0 && allow.some((entry) => !isWideOpen(allowlist) || !isWithin(allowlist, entry))) {
    return refuse('allow', "Leave out --allow, and change the copy's list afterwards.");
  }
  if (allowlist.length > 0 && asked.private === true && allow.length === 0 && !allowlist.some((entry) => isWithin(PRIVATE_RANGES, entry))) {
    return refuse('private', 'First add a private range to its allowlist.');
  }
  const [fault, ...others] = allowlistFaults(allow, {}, undefined);
  return fault && invalid(fault, ...others);
};

export const stricterChoiceOf = ({ allow = [], replication }: Asked): Partial<DeployClusterInput> => ({
  ...(allow.length > 0 && { allowlist: allow }),
  ...(replication && { replication }),
});
