import type { Evidence } from '@holdfast/domain';

export const KAFKA_TESTED: readonly Evidence[] = [];
