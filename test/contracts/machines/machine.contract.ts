import { afterAll, beforeAll, describe, jest } from '@jest/globals';
import type { Machine } from '@holdfast/domain';
import { cancelling, commands } from './machine.contract-commands.js';
import { fencing } from './machine.contract-fencing.js';
import { files, largeFiles, sockets, software } from './machine.contract-files.js';
import { jobs } from './machine.contract-jobs.js';
import { services, stoppingServices } from './machine.contract-services.js';
import { takingOver } from './machine.contract-takeover.js';
import { request, type ProviderHarness } from './machine.harness.js';

/** What every machine promises to engines and endpoints. `further` adds tests that use the same machine. */
export const machineContract = <H extends ProviderHarness>(
  name: string,
  make: () => Promise<H>,
  further?: (harness: () => H, machine: () => Machine) => void,
): void => {
  // On a busy computer, over a slow connection; what must be fast has a limit of its own.
  jest.setTimeout(120_000);
  describe(`machine of ${name}`, () => {
    let harness: H;
    let machine: Machine;
    beforeAll(async () => {
      harness = await make();
      machine = await harness.provider.create(request());
    }, 900_000);
    afterAll(async () => harness?.destroy(), 120_000);

    commands(() => machine);
    cancelling(() => harness, () => machine);
    files(() => machine);
    largeFiles(() => harness, () => machine);
    software(() => harness, () => machine);
    sockets(() => machine);
    services(() => harness, () => machine);
    stoppingServices(() => harness, () => machine);
    jobs(() => harness, () => machine);
    takingOver(() => harness, () => machine);
    fencing(() => harness, () => machine);
    further?.(() => harness, () => machine);
  });
};
