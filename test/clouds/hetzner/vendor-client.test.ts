import { expect, it } from '@jest/globals';
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { newPublicKey } from '../driver-bench.js';
import { startTestCloud } from '../server/index.js';
import { pythonWith } from '../server/python.js';

it("Hetzner's own library runs a server's life against the front", async () => {
  const python = await pythonWith(['hcloud==2.28.0']);
  const cloud = await startTestCloud('hetzner', { machines: 'records', speed: 20 });
  try {
    // Nothing is inherited: no proxy, and no real token.
    const env = { ENDPOINT: cloud.endpoint, TOKEN: cloud.front.credentials.first['token'], PUBLIC_KEY: newPublicKey() };
    const { stdout } = await promisify(execFile)(python, [fileURLToPath(new URL('vendor-client.py', import.meta.url))], { env, timeout: 120_000 });
    expect(JSON.parse(stdout)).toEqual({
      server: ['running', 'fsn1', 'net', null],
      holder: 'one',
      refusals: ['uniqueness_error', 'invalid_input', 'invalid_input', 'invalid_input', 'must_be_unassigned', 'resource_in_use'],
      states: ['off', 'running'],
      deleted: 'not_found',
    });
    expect(await cloud.front.held()).toEqual([]);
  } finally {
    await cloud.stop();
  }
}, 600_000);
