import type { Evidence } from '@holdfast/domain';

const shows = ['single', 'encryption:single'] as const;

export const TESTED: readonly Evidence[] = [{ version: '1', suite: 'contract/peers-influxdb', shows }];
