import { dirname, join } from 'node:path';
import { askVersion, findProgram, namedFolder, ORIGINS, type ListOffered, type LocalPrograms } from '@holdfast/infra/toolchain';

const offered: ListOffered = async () => {
  const named = namedFolder('HOLDFAST_CLICKHOUSE', process.env['HOLDFAST_CLICKHOUSE'], 'clickhouse');
  const program = named === undefined ? findProgram('clickhouse') : join(named, 'clickhouse');
  return program === undefined ? [] : [{ version: await askVersion(program, /version (\d+)\./), binDirectory: dirname(program) }];
};

export const CLICKHOUSE_PROGRAMS: LocalPrograms = {
  offered: { clickhouse: offered, 'clickhouse-s3': offered },
  folders: {},
  ofSystem: () => {
    const program = findProgram('clickhouse');
    return program === undefined ? [] : [{ name: 'clickhouse', path: dirname(program), ...ORIGINS.system }];
  },
};
