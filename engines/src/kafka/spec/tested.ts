import type { Evidence } from '@holdfast/domain';

export const KAFKA_TESTED: readonly Evidence[] = [
  { version: '4', suite: 'contract/peers-kafka', shows: ['single', 'multi-primary', 'encryption:single', 'encryption:multi-primary', 'onlineAdd'] },
];
