import type { Evidence } from '@holdfast/domain';

const shows = ['single', 'encryption:single'] as const;

export const TESTED: readonly Evidence[] = [
  { version: '1', suite: 'contract/peers-influxdb', shows },
  { version: '1', suite: 'machines/peers.ssh influxdb', provider: 'ssh', shows: [...shows, 'allowlist'] },
  { version: '2', suite: 'contract/peers-influxdb influxdb-2', shows, byHand: 'HOLDFAST_INFLUXDB' },
];
