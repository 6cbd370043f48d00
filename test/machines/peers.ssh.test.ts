import { expect } from '@jest/globals';
import { peersOnHosts, type Hosts } from '../peers/on-hosts.contract.js';
import { startSshContainers } from '../support/ssh-containers.js';
import { chosenSystem, systemImage } from '../support/system-images.js';

const startHosts = async (): Promise<Hosts> => {
  const containers = await startSshContainers();
  const asTheyWere = new Map<string, readonly string[]>();
  return {
    containers: { ...containers, gateway: containers.clientAddress.replace(/\d+$/, '1') },
    env: {},
    placement: { provider: 'ssh' },
    supply: async (stack, count, prepare, operation) => {
      const image = await systemImage(chosenSystem(), containers.socketPath);
      const add = async (): Promise<void> => {
        const { address, user } = await containers.start({ image, memory: '3g', sudo: 'without-password' });
        await prepare(address);
        asTheyWere.set(address, await containers.stateOf(address));
        const { body } = await stack.api.post('/hosts', { address, user, privateKey: containers.privateKey });
        expect((await stack.api.post(`/hosts/${body.id}/check`, {})).body).toMatchObject({ status: 'free', problems: [] });
      };
      await Promise.all(Array.from({ length: count }, add));
      await operation();
    },
    expectNothingLeft: async (addresses, except = []) => {
      for (const address of addresses) expect((await containers.stateOf(address)).filter((line) => !except.includes(line))).toEqual(asTheyWere.get(address));
    },
    stop: () => containers.stop(),
  };
};

peersOnHosts(startHosts, ['opensearch']);
