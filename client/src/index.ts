export type { components, paths } from './schema.generated.js';
