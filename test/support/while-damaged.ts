import { readFileSync, writeFileSync } from 'node:fs';
import type { TestRepository } from './repositories.js';

/** Cuts the last byte off an object of a folder repository while the work runs. */
export const whileDamaged = async ({ folder }: TestRepository, name: string, work: () => Promise<void>): Promise<void> => {
  const path = `${folder}/${name}`;
  const content = readFileSync(path);
  writeFileSync(path, content.subarray(0, -1));
  await work().finally(() => writeFileSync(path, content));
};
