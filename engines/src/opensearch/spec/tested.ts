import type { Evidence } from '@holdfast/domain';

export const OPENSEARCH_TESTED: readonly Evidence[] = [
  {
    version: '2',
    suite: 'contract/peers-opensearch',
    shows: ['single', 'multi-primary', 'encryption:single', 'encryption:multi-primary', 'onlineAdd'],
  },
  { version: '2', suite: 'machines/peers.ssh opensearch', provider: 'ssh', shows: ['multi-primary', 'encryption:multi-primary', 'allowlist'] },
];
