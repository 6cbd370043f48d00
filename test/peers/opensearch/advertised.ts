import type { Advertised } from '../new-address.js';
import { restOf } from './rest.js';

export const advertised: Advertised = async (scene) => {
  const { nodes } = await restOf(scene, scene.credentials.superuser)<{ nodes: Record<string, { http: { publish_address: string } }> }>(
    'GET',
    '/_nodes/_local/http',
  );
  return Object.values(nodes)[0]?.http.publish_address.split(':')[0];
};
