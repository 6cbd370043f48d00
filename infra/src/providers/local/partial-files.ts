// A file is written under another name first. That names its writer, since several workers share a machine.
import { randomBytes } from 'node:crypto';
import { identifyProcess } from './machine-directory.js';

/** Earlier releases named no writer. */
const PARTIAL_FILE = /^\.(?<name>.+)\.[0-9a-f]{12}(?:-(?<pid>\d+)(?:-(?<startTicks>\d+))?)?(?:\.part)?$/;

const WRITER = `${process.pid}-${identifyProcess(process.pid)?.startTicks}`;

export const partialFileOf = (name: string): string => `.${name}.${randomBytes(6).toString('hex')}-${WRITER}.part`;

/** Whether a folder's entry is a partial file of `name` whose writer has ended. */
export const isAbandoned = (entry: string, name: string): boolean => {
  const found = PARTIAL_FILE.exec(entry)?.groups;
  if (found?.['name'] !== name) return false;
  return found['startTicks'] === undefined || identifyProcess(Number(found['pid']))?.startTicks !== found['startTicks'];
};
