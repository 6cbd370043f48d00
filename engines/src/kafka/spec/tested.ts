import type { Evidence } from '@holdfast/domain';

export const KAFKA_TESTED: readonly Evidence[] = [
  { version: '4', suite: 'contract/peers-kafka', shows: ['single', 'multi-primary', 'encryption:single', 'encryption:multi-primary', 'onlineAdd'] },
  { version: '4', suite: 'machines/peers.ssh kafka', provider: 'ssh', shows: ['multi-primary', 'encryption:multi-primary', 'allowlist'] },
];
