// Reading a service's log from the real journal of a server over SSH.
import type { Machine, ServiceLogLine } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { SshProvider } from '@holdfast/infra/providers/ssh';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { request } from '../contracts/machines/machine.harness.js';
import { holdsSoon } from '../support/holds-soon.js';
import { startRegistry, type TestRegistry } from '../support/host-registry.js';
import { startSshContainers, type SshContainers } from '../support/ssh-containers.js';

jest.setTimeout(600_000);

let registry: TestRegistry;
let containers: SshContainers;
let provider: SshProvider;
let machine: Machine;

beforeAll(async () => {
  [registry, containers] = await Promise.all([startRegistry(), startSshContainers()]);
  provider = new SshProvider({ recipes: PACKAGE_RECIPES, registry: registry.registry });
  await registry.add((await containers.start()).address, 22, 'root', containers.privateKey);
  machine = await provider.create(request());
});
afterAll(async () => {
  await provider?.close();
  await containers?.stop();
  await registry?.stop();
});

/** Returns the last line once the journal has it. */
const prints = async (script: string, last: string): Promise<ServiceLogLine> => {
  await machine.ensureService({ name: 'server', argv: ['sh', '-c', `${script}; exec sleep 3600`], stopSignal: 'SIGTERM' });
  await holdsSoon(async () => expect(await machine.serviceLog('server', 1)).toEqual([last]));
  return (await machine.readServiceLog('server', { side: 'end' })).at(-1)!;
};
const textsOf = (lines: readonly ServiceLogLine[]): string[] => lines.map(({ text }) => text);
const journalctl = (option: string): Promise<string> => containers.inside(machine.address, 'journalctl', option);

it('goes on across a rotation, counts what a reader skips, and tells of lines that were removed', async () => {
  expect(await machine.readServiceLog('server', { side: 'end' })).toEqual([]);
  const first = await prints('echo first', 'first');
  expect(Math.abs(first.atMs! - Date.now())).toBeLessThan(600_000);
  await journalctl('--rotate');
  await prints('seq 10000', '10000');
  expect((await machine.readServiceLog('server', { side: 'start' }))[0]).toEqual(first);
  const after = await machine.readServiceLog('server', { side: 'after', id: first.id });
  expect([textsOf(after.slice(0, 2)), after[0]?.missed]).toEqual([['1', '2'], undefined]);
  const [newest] = await machine.readServiceLog('server', { side: 'end', afterId: after[0]!.id });
  // Entries of other services count too.
  expect(Number(newest!.missed) / (Number(newest!.text) - 2)).toBeCloseTo(1, 1);
  await journalctl('--vacuum-files=1');
  expect((await machine.readServiceLog('server', { side: 'after', id: first.id }))[0]).toMatchObject({ text: '1', missed: 'unknown' });
});

it('has no line of the machine that the server was before', async () => {
  await provider.destroy(machine.id);
  machine = await provider.create(request());
  await prints('echo own', 'own');
  for (const side of ['start', 'end'] as const) expect(textsOf(await machine.readServiceLog('server', { side }))).toEqual(['own']);
});
