import type { Evidence } from '@holdfast/domain';

export const TESTED: readonly Evidence[] = [
  { version: '5', suite: 'contract/peers-cassandra', shows: ['single', 'multi-primary', 'encryption:single', 'encryption:multi-primary', 'onlineAdd'] },
  { version: '5', suite: 'machines/peers.ssh cassandra', provider: 'ssh', shows: ['multi-primary', 'encryption:multi-primary', 'allowlist'] },
];
