import { HEALTH_CHECK_SCENES } from '../engines/scenes/health-check.js';
import { ENGINE_CLUSTERS, ENGINE_MOVES, ENGINE_SCENES } from '../engines/scenes/index.js';
import { COMMON_MOVES } from './moves.js';
import { REPLICATED_CLUSTERS, REPLICATED_SCENES } from './replicated.js';
import type { Fields, Move, Scene } from './scene.js';
import { STANDBY_SCENES } from './standbys.js';

export const SCENES: readonly Scene[] = [...REPLICATED_SCENES, ...ENGINE_SCENES, ...HEALTH_CHECK_SCENES, ...STANDBY_SCENES];
export const MOVES: readonly Move[] = [...COMMON_MOVES, ...ENGINE_MOVES];
export const CLUSTERS: readonly Fields[] = [...Object.values(REPLICATED_CLUSTERS), ...ENGINE_CLUSTERS];
