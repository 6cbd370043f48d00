import { expect, jest } from '@jest/globals';
import type { Machine, ReplicationReading } from '@holdfast/domain';

const LOOKS = 3;

/** Expects the problem also in the moment between two refusals, when the relay's log ends with the next attempt. */
export const expectBetweenRefusals = async (machine: Machine, observe: () => Promise<ReplicationReading>, problem: string): Promise<void> => {
  const read = machine.serviceLog.bind(machine);
  const log = jest.spyOn(machine, 'serviceLog').mockImplementation(async (...given) => {
    const lines = await read(...given);
    return [...lines, ...lines.filter((line) => line.includes(' continues replication ')).slice(-1)];
  });
  try {
    for (let look = 0; look < LOOKS; look += 1) expect((await observe()).problem).toContain(problem);
  } finally {
    log.mockRestore();
  }
};
