export type { Projection } from './projection.js';
export { rebuildProjections, runProjector, type RebuildResult } from './projector.js';
export { advance } from './projection.js';
export { PROJECTIONS } from './projections.js';
