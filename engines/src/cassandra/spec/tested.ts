import type { Evidence } from '@holdfast/domain';

export const TESTED: readonly Evidence[] = [];
