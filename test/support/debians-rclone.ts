import { join } from 'node:path';
import type { Machine } from '@holdfast/domain';
import { installFolder, unpackWithoutNeeds } from '@holdfast/infra/toolchain';
import { toolsDirectory } from '../contracts/machines/machine.local-harness.js';

/** The same machine, as if it could not download the pinned rclone. */
export const withDebiansRclone = async (machine: Machine): Promise<Machine> => {
  const folder = join(toolsDirectory, 'debians-rclone');
  await installFolder(folder, 'usr/bin/rclone', async (made, scratch) => {
    await unpackWithoutNeeds(['rclone'], made, join(scratch, 'apt'), () => undefined);
  });
  const ensureSoftware: Machine['ensureSoftware'] = async (software, version) => {
    const found = await machine.ensureSoftware(software, version);
    return software === 'rclone' ? { ...found, binDirectory: join(folder, 'usr/bin') } : found;
  };
  return Object.assign(Object.create(machine) as Machine, { ensureSoftware });
};
