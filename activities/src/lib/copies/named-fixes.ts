import type { Validation } from '@holdfast/domain';

/** Puts the cluster's name, which a driver does not know, into the commands of the fixes. */
export const withClusterName = (validation: Validation, name: string): Validation => ({
  ...validation,
  checks: validation.checks.map((check) =>
    check.fix === undefined ? check : { ...check, fix: check.fix.replaceAll('clusters configure CLUSTER ', `clusters configure ${name} `) },
  ),
});
