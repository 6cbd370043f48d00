import { dirname, join } from 'node:path';
import { SoftwareNotAvailable } from '@holdfast/domain';
import {
  askVersion,
  findProgram,
  hasApt,
  installFolder,
  isExecutable,
  namedFolder,
  ORIGINS,
  unpackWithoutNeeds,
  type ListOffered,
  type LocalPrograms,
  type OfferedSoftware,
} from '@holdfast/infra/toolchain';

const VERSION = '1';
const BIN = 'usr/bin';

const majorIn = (folder: string): Promise<string> => askVersion(join(folder, 'influxd'), /InfluxDB v?(\d+)\./, 'version');

const systemFolders = (): string[] => {
  const [named, server] = [namedFolder('HOLDFAST_INFLUXDB', process.env['HOLDFAST_INFLUXDB'], 'influxd'), findProgram('influxd')];
  return [named, server && dirname(server)].filter((folder) => folder !== undefined);
};

/** Backups of version 1 are verified with its client. */
const isComplete = ({ version, binDirectory }: OfferedSoftware): boolean => version !== VERSION || isExecutable(join(binDirectory, 'influx'));

const fromPackages = (folder: string): OfferedSoftware => ({
  version: VERSION,
  binDirectory: join(folder, BIN),
  fetch: (report) =>
    installFolder(folder, join(BIN, 'influxd'), async (made, scratch) => {
      report(`Fetching influxdb ${VERSION} …`);
      await unpackWithoutNeeds(['influxdb', 'influxdb-client'], made, join(scratch, 'apt'), report);
      const major = await majorIn(join(made, BIN));
      if (major !== VERSION) throw new SoftwareNotAvailable('influxdb', VERSION, [major]);
    }),
});

const offered: ListOffered = async (tools) => [
  ...(await Promise.all(systemFolders().map(async (binDirectory) => ({ version: await majorIn(binDirectory), binDirectory })))).filter(isComplete),
  ...(hasApt() ? [fromPackages(join(tools, 'influxdb', VERSION))] : []),
];

export const INFLUXDB_PROGRAMS: LocalPrograms = {
  offered: { influxdb: offered },
  folders: { influxdb: (version) => [`influxdb ${version}`, ORIGINS.package] },
  ofSystem: () => systemFolders().map((path) => ({ name: 'influxdb', path, ...ORIGINS.system })),
};
