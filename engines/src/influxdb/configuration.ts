import type { EngineNode, ServerParameters } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { checkedParameters } from '../kit/checked-parameters.js';
import { editionOf } from './editions.js';
import { LAYOUT, SERVICE } from './layout.js';
import { OPEN_SETTINGS, PARAMETERS, serverNameOf, TUNING } from './spec/parameters.js';

/** @param parameters all that users have set */
export const writeConfiguration = async (node: EngineNode, parameters: ServerParameters): Promise<void> => {
  const set = Object.fromEntries(
    Object.entries(checkedParameters(PARAMETERS, node, parameters)).filter((entry): entry is [string, string] => entry[1] !== null),
  );
  const config = editionOf(node).configuration(node, { ...TUNING.settingsFor(node, 'peers'), ...set });
  await Promise.all([node.machine.writeFile(LAYOUT.parameters, JSON.stringify(set)), node.machine.writeFile(LAYOUT.config, config)]);
};

/** Returns the parameters that the running server does not have yet. */
export const changeConfiguration = async (node: EngineNode, changes: ServerParameters = {}): Promise<string[]> => {
  const { machine } = node;
  const stored = JSON.parse((await readIfThere(machine, LAYOUT.parameters)) ?? '{}') as ServerParameters;
  await writeConfiguration(node, { ...stored, ...changes });
  if ((await machine.serviceStatus(SERVICE)).state !== 'running') return [];
  const [wanted, running] = await Promise.all([machine.readFile(LAYOUT.config), readIfThere(machine, LAYOUT.runningConfig)]);
  const lineIn = (config: string, name: string): string | undefined =>
    config.split('\n').find((line) => line.startsWith(`${serverNameOf(name, node.engineVersion)} = `));
  return Object.values(OPEN_SETTINGS).flatMap((rules) => Object.keys(rules).filter((name) => lineIn(wanted, name) !== lineIn(running ?? wanted, name)));
};
