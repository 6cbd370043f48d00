import { pinnedPrograms, type LocalPrograms } from '@holdfast/infra/toolchain';
import { BUILDS } from './packages.js';

export const OPENSEARCH_PROGRAMS: LocalPrograms = pinnedPrograms('opensearch', BUILDS);
