import { expect, it, jest } from '@jest/globals';
import { MachineWatch } from './machine-watch.js';

it.each([true, false])('a new watcher asks the provider about a machine only if its grantor still hears it; quiet: %s', async (isQuiet) => {
  const watch = new MachineWatch({}, () => 'ssh');
  jest.spyOn(watch, 'look').mockResolvedValue(undefined);
  const asked = jest.spyOn(watch, 'answersProvider').mockResolvedValue(true);
  expect(await watch.isSilent('ssh', { id: 'primary', address: '127.0.0.1' }, async () => isQuiet)).toBe(isQuiet);
  expect(asked).toHaveBeenCalledTimes(isQuiet ? 0 : 1);
  watch.keepOnly([]);
});
