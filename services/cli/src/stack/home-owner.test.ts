import { chownSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, jest } from '@jest/globals';
import { becomeOwnerOfHome } from './home-owner.js';
import type { StackPlaces } from './stack-places.js';

const NOBODY = 65_534;
const FOREIGN_GROUP = 54_321;
const isRoot = process.getuid?.() === 0;
const home = mkdtempSync(join(tmpdir(), 'home-owner-'));
if (isRoot) chownSync(home, NOBODY, NOBODY);
afterAll(() => rmSync(home, { recursive: true }));

/** The groups that the process would keep if Docker's socket belonged to this group. A plain file stands for the socket. */
const groupsWith = (gid: number): unknown => {
  const socket = join(home, 'socket');
  writeFileSync(socket, '');
  chownSync(socket, statSync(socket).uid, gid);
  const posix = process as Required<NodeJS.Process>;
  const setgroups = jest.spyOn(posix, 'setgroups').mockReturnValue();
  const others = [
    jest.spyOn(posix, 'geteuid').mockReturnValue(0),
    jest.spyOn(posix, 'setgid').mockReturnValue(),
    jest.spyOn(posix, 'setuid').mockReturnValue(),
  ];
  try {
    becomeOwnerOfHome({ home, env: { DOCKER_HOST: `unix://${socket}` } } as unknown as StackPlaces);
    return setgroups.mock.calls[0]?.[0];
  } finally {
    for (const spy of [setgroups, ...others]) spy.mockRestore();
  }
};

describe('root, as it becomes the owner of the home,', () => {
  it('keeps the group of Docker if that user is in it', () => {
    const { gid } = statSync(home);
    expect(groupsWith(gid)).toEqual([gid]);
  });

  // Only root can give a file to a foreign group.
  if (isRoot) it('gives that user no access to Docker that it lacks', () => expect(groupsWith(FOREIGN_GROUP)).toEqual([]));
});
