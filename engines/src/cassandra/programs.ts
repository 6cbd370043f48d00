import { pinnedPrograms, type LocalPrograms } from '@holdfast/infra/toolchain';
import { BUILDS } from './packages.js';

export const CASSANDRA_PROGRAMS: LocalPrograms = pinnedPrograms('cassandra', BUILDS);
