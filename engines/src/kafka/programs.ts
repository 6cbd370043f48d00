import { pinnedPrograms, type LocalPrograms } from '@holdfast/infra/toolchain';
import { BUILDS } from './packages.js';

export const KAFKA_PROGRAMS: LocalPrograms = pinnedPrograms('kafka', BUILDS);
