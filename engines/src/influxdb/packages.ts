import type { PackageRecipe } from '@holdfast/domain';

export const INFLUXDB_RECIPES: readonly PackageRecipe[] = [
  {
    software: 'influxdb',
    packagings: [{ leading: 'influxdb', companions: ['influxdb-client'] }],
    versionParts: 1,
    programs: { in: '/usr/bin' },
    units: ['influxdb.service'],
    accounts: ['influxdb'],
    cached: { release: ['influxdb', 'influxdb-client'] },
    inDebian: { bookworm: ['1'] },
  },
];
