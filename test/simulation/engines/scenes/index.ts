import type { Fields, Scene } from '../../scenes/scene.js';
import { BACKUP_SCENES } from './backups.js';
import { BORROWING_SCENES } from './borrowing.js';
import { CLUSTERS } from './building.js';
import { CATALOGUE_SCENES } from './catalogue.js';
import { PEER_PASSWORD_SCENES } from './peer-passwords.js';
import { ROW_SCENES } from './rows.js';
import { TOPOLOGY_SCENES } from './topologies.js';
import { SCHEMA_SCENES } from './schema.js';
import { TRANSFER_SCENES } from './transfers.js';

export { ENGINE_MOVES } from './moves.js';
export const ENGINE_SCENES: readonly Scene[] = [
  ...TOPOLOGY_SCENES,
  ...BACKUP_SCENES,
  ...ROW_SCENES,
  ...TRANSFER_SCENES,
  ...SCHEMA_SCENES,
  ...CATALOGUE_SCENES,
  ...BORROWING_SCENES,
  ...PEER_PASSWORD_SCENES,
];
export const ENGINE_CLUSTERS: readonly Fields[] = Object.values(CLUSTERS);
