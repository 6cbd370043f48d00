// HOLDFAST_TEST_SYSTEM chooses the host's operating system: debian-12 (default), debian-13 or like-ubuntu.
import { machineContract } from '../contracts/machines/machine.contract.js';
import { chosenSystem } from '../support/system-images.js';
import { givingBack, likeUbuntu, literalArguments, powerCuts } from './host-system.contract.js';
import { sshHarness } from './machine.ssh-harness.js';

const system = chosenSystem();

machineContract(
  `ssh on ${system}`,
  () => sshHarness(1, system),
  (harness, machine) => {
    literalArguments(machine);
    if (system === 'like-ubuntu') likeUbuntu(harness, machine);
    powerCuts(harness, machine);
    givingBack(harness, machine);
  },
);
