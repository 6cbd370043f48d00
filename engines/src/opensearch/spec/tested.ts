import type { Evidence } from '@holdfast/domain';

export const OPENSEARCH_TESTED: readonly Evidence[] = [];
