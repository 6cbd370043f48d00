import { existsSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import type { TestStack } from './test-stack.js';

/** Processes and directories that carry the id of a cluster, or of a node, whose own begins with its cluster's. */
export const leftovers = async (stack: TestStack, id: string): Promise<{ processes: string[]; directories: string[] }> => {
  await Promise.resolve();
  // Another installation may have a cluster of the same name, and so of the same id.
  return { processes: processesNaming(id, stack.configuration.home), directories: filesNaming(stack.configuration.machinesDirectory, id) };
};

/** By arguments or by working directory: some servers put a title of their own in place of their arguments. */
export const processesNaming = (...texts: readonly string[]): string[] =>
  readdirSync('/proc')
    .filter((entry) => /^\d+$/.test(entry) && Number(entry) !== process.pid)
    .flatMap((pid) => {
      const line = `${pid} ${unlessEnded(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8')).replaceAll('\0', ' ')}`;
      const named = `${line} ${unlessEnded(() => readlinkSync(`/proc/${pid}/cwd`))}`;
      return texts.every((text) => names(named, text)) ? [line] : [];
    });

/** The id of node 10 begins with that of node 1. */
const names = (text: string, id: string): boolean => (/-n\d+$/.test(id) ? new RegExp(`${id}(?!\\d)`).test(text) : text.includes(id));

const unlessEnded = (read: () => string): string => {
  try {
    return read();
  } catch {
    return ''; // Or it is somebody else's, and so not ours.
  }
};

const filesNaming = (folder: string, text: string): string[] => {
  if (!existsSync(folder)) return [];
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (names(entry.name, text)) return [path];
    return entry.isDirectory() ? filesNaming(path, text) : [];
  });
};
