import { dirname, join } from 'node:path';
import { askVersion, findProgram, namedFolder, ORIGINS, type ListOffered, type LocalPrograms } from '@holdfast/infra/toolchain';

const ofSystem = (): string[] => [findProgram('PrimProc')].flatMap((program) => (program === undefined ? [] : dirname(program)));

/** The plugin loads only into the MariaDB that it was built with, so both are under one prefix. */
const offered: ListOffered = async () => {
  const named = namedFolder('HOLDFAST_COLUMNSTORE', process.env['HOLDFAST_COLUMNSTORE'], 'PrimProc');
  const folders = named === undefined ? ofSystem() : [named];
  return Promise.all(
    folders.map(async (binDirectory) => ({ version: await askVersion(join(binDirectory, '../sbin/mariadbd'), /Ver (\d+\.\d+)\./), binDirectory })),
  );
};

export const COLUMNSTORE_PROGRAMS: LocalPrograms = {
  offered: { columnstore: offered },
  folders: {},
  ofSystem: () => ofSystem().map((path) => ({ name: 'columnstore', path, ...ORIGINS.system })),
};
