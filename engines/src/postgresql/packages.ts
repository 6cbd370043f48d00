import type { AptSource, PackageRecipe } from '@holdfast/domain';
import { POSTGRESQL_PID_FILES } from './spec/pid-files.js';

/** https://www.postgresql.org/download/linux/debian/ */
export const PGDG: AptSource = {
  id: 'postgresql',
  url: 'https://apt.postgresql.org/pub/repos/apt',
  suite: '{release}-pgdg',
  component: 'main',
  keyUrl: 'https://www.postgresql.org/media/keys/ACCC4CF8.asc',
  fingerprint: 'B97B0AFCAA1A47F044F244A07FCC7D46ACCC4CF8',
};

/** https://docs.timescale.com/self-hosted/latest/install/installation-linux/ */
const TIMESCALE: AptSource = {
  id: 'timescaledb',
  url: 'https://packagecloud.io/timescale/timescaledb/{system}',
  suite: '{release}',
  component: 'main',
  keyUrl: 'https://packagecloud.io/timescale/timescaledb/gpgkey',
  fingerprint: '1005FB68604CE9B8F6879CF759F18EDF47F24417',
};

export const PLATFORMS = { releases: ['bookworm', 'trixie', 'jammy', 'noble', 'resolute'], architectures: ['amd64', 'arm64'] } as const;
const LAYOUT = { versionParts: 1, programs: { in: '/usr/lib/postgresql/#/bin' }, units: ['postgresql.service'], accounts: ['postgres', 'ssl-cert'] } as const;

export const POSTGRESQL_RECIPES: readonly PackageRecipe[] = [
  {
    ...LAYOUT,
    software: 'postgresql',
    packagings: [{ leading: 'postgresql-#', companions: [] }],
    addOns: ['postgresql-#-*', 'postgresql-plperl-#', 'postgresql-plpython3-#', 'postgresql-pltcl-#'],
    pidFiles: POSTGRESQL_PID_FILES,
    cached: { release: ['postgresql-15'] },
    inDebian: { bookworm: ['15'], trixie: ['17'] },
    fromMaker: [{ ...PLATFORMS, versions: ['18', '17', '16', '15', '14'], sources: [PGDG] }],
  },
  {
    ...LAYOUT,
    software: 'timescaledb',
    // Databases and their backups need the library of exactly the version that they use.
    fixedParts: 3,
    // Debian's is under the Apache licence, the maker's under its own.
    packagings: [
      { leading: 'postgresql-#-timescaledb', companions: ['postgresql-#'] },
      { leading: 'timescaledb-2-postgresql-#', companions: ['postgresql-#'] },
    ],
    inDebian: { trixie: ['17'] },
    // The server's source first: once the extension can be found, no more sources are added.
    fromMaker: [{ ...PLATFORMS, versions: ['18', '17', '16'], sources: [PGDG, TIMESCALE] }],
  },
  // The driver asks for it where a cluster needs the maker's edition: see editions.ts.
  {
    ...LAYOUT,
    software: 'timescaledb-tsl',
    fixedParts: 3,
    packagings: [{ leading: 'timescaledb-2-postgresql-#', companions: ['postgresql-#'], replaces: ['postgresql-#-timescaledb'] }],
    fromMaker: [{ ...PLATFORMS, versions: ['18', '17', '16'], sources: [PGDG, TIMESCALE] }],
  },
  { ...LAYOUT, software: 'hydra', packagings: [{ leading: 'postgresql-#', companions: [] }], needsFile: '/usr/lib/postgresql/#/lib/columnar.so' },
];
