import type { ExistingCluster } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { Entry } from './inventory.js';

/**
 * Selects the settings that users can change, for servers that do not report which values are defaults.
 *
 * @param derived names whose default follows the node's size or version; they count only while the cluster sets them
 */
export const openSettings = ({ engine, parameters }: ExistingCluster, settings: readonly Entry[], derived?: RegExp): Entry[] =>
  settings
    .filter(([name, value]) => traitsOf(engine).parameters.whyClosed(name, value) === undefined)
    .filter(([name]) => !derived?.test(name) || typeof parameters?.[name] === 'string')
    .map(([name, value]) => [`setting/server/${name}`, value]);
