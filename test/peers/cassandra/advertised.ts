import type { Advertised } from '../new-address.js';
import { cql } from './cql.js';

export const advertised: Advertised = async (scene) =>
  (await cql(scene, scene.credentials.superuser, "SELECT value FROM system_views.settings WHERE name = 'broadcast_rpc_address'"))[0]?.['value'];
