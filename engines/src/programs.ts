// The engines' programs on this computer: one entry for each family.
import { installedProgramsOf, LocalSoftware, type InstalledPrograms } from '@holdfast/infra/toolchain';
import { MYSQL_PROGRAMS } from './mysql/programs.js';
import { POSTGRESQL_PROGRAMS } from './postgresql/programs.js';
import { REDIS_PROGRAMS } from './redis/programs.js';

const FAMILIES = [MYSQL_PROGRAMS, POSTGRESQL_PROGRAMS, REDIS_PROGRAMS];

export const LOCAL_SOFTWARE = new LocalSoftware(FAMILIES);
export const { findSoftware, listSoftware } = LOCAL_SOFTWARE;

export const installedPrograms = (tools: string): readonly InstalledPrograms[] => installedProgramsOf(FAMILIES, tools);
