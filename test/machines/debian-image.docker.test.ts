// The base image on a new computer. Where Docker reaches no registry, it is made with debootstrap. Needs root.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { debianImage } from '@holdfast/infra/providers/docker';
import Docker from 'dockerode';
import { testDocker, type TestDocker } from '../support/docker-daemon.js';

const LIMIT_MS = 900_000;
const tools = mkdtempSync(join(tmpdir(), 'holdfast-tools-'));
let daemon: TestDocker;

beforeAll(async () => {
  daemon = await testDocker({ mustBeOwn: true, withoutImage: true });
}, LIMIT_MS);
afterAll(async () => {
  await daemon?.stop();
  rmSync(tools, { recursive: true, force: true });
}, LIMIT_MS);

it(
  'is made once when two builds ask for it at the same time',
  async () => {
    const said: string[] = [];
    const [one, other] = await Promise.all([1, 2].map(() => debianImage(daemon.socketPath, tools, (line) => void said.push(line))));
    expect(one).toBe(other);
    expect(said.filter((line) => line.startsWith('Fetching'))).toHaveLength(1);
    expect(await new Docker({ socketPath: daemon.socketPath }).listImages()).toHaveLength(1);
  },
  LIMIT_MS,
);
