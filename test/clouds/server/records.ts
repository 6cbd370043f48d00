import { addressBook } from './addresses.js';
import type { CloudName, TestMachine, TestMachines } from './types.js';

const done = (): Promise<void> => Promise.resolve();

/** Machines that are only addresses. The public ones are on loopback, so that a connection by mistake stays on this computer. */
export const recordMachines = (cloud: CloudName): TestMachines => {
  const book = addressBook(cloud, '127.229.0.0/16');
  return {
    create: (order) => {
      const setFirewall: TestMachine['setFirewall'] = async (firewall) => void Object.assign(machine, { firewall });
      const machine = { ...book.forMachine(order), started: done(), power: done, setFirewall, remove: done };
      return machine;
    },
    newFloatingAddress: book.nextPublic,
    route: done,
  };
};
