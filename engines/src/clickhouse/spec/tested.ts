import type { Evidence } from '@holdfast/domain';

export const TESTED: readonly Evidence[] = [];
export const TESTED_ON_S3: readonly Evidence[] = [];
