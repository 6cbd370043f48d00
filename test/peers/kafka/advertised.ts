import { brokersOf, withSession } from '@holdfast/engines/kafka';
import type { Advertised } from '../new-address.js';

export const advertised: Advertised = async (scene) =>
  (await withSession(scene.member(), scene.credentials.superuser, brokersOf)).find(({ id }) => id === scene.member().number)?.host;
