import type { CloudName, MachineOrder, TestMachine } from './types.js';

export interface MachineAddresses extends Pick<TestMachine, 'publicAddress' | 'privateAddress' | 'privateMac' | 'secondAddress'> {
  /** Counts the machines from 0. */
  readonly index: number;
  readonly privateRange: string;
  readonly networkId: MachineOrder['networkId'];
}

export interface AddressBook {
  forMachine(order: MachineOrder): MachineAddresses;
  nextPublic(): string;
}

const PRIVATE_RANGE = '10.210.0.0/16';
const ANCHOR_RANGE = '10.19.0.0/16';
/** Lower addresses are for gateways. */
const FIRST = 10;

const bytesOf = (value: number): number[] => [24, 16, 8, 0].map((shift) => (value >>> shift) & 255);

export const addressIn = (range: string, offset: number): string => {
  const [base = '', bits] = range.split('/');
  if (offset >= 2 ** (32 - Number(bits)) - 1) throw new Error(`The test cloud has no address left in ${range}.`);
  return bytesOf(base.split('.').reduce((sum, byte) => sum * 256 + Number(byte), 0) + offset).join('.');
};

/** Never returns an address twice. */
export const addressBook = (cloud: CloudName, publicRange: string): AddressBook => {
  let [publicCount, machineCount] = [0, 0];
  const nextPublic = (): string => addressIn(publicRange, FIRST + publicCount++);
  return {
    nextPublic,
    forMachine: ({ privateRange = PRIVATE_RANGE, networkId }) => {
      const index = machineCount++;
      const offset = FIRST + 2 * index;
      return {
        index,
        privateRange,
        networkId,
        publicAddress: nextPublic(),
        privateAddress: addressIn(privateRange, offset),
        privateMac: [0x86, 0, ...bytesOf(offset)].map((byte) => byte.toString(16).padStart(2, '0')).join(':'),
        ...(cloud !== 'hetzner' && { secondAddress: addressIn(cloud === 'aws' ? privateRange : ANCHOR_RANGE, offset + 1) }),
      };
    },
  };
};
