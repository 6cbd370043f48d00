import { expect, it } from '@jest/globals';
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { newPublicKey } from '../driver-bench.js';
import { startTestCloud } from '../server/index.js';
import { pythonWith } from '../server/python.js';

it("DigitalOcean's own library runs a Droplet's life against the front", async () => {
  const python = await pythonWith(['pydo==0.49.0']);
  const cloud = await startTestCloud('digitalocean', { machines: 'records', speed: 20 });
  try {
    // Nothing is inherited: no proxy, and no real token.
    const env = { ENDPOINT: cloud.endpoint, TOKEN: cloud.front.credentials.first['token'], PUBLIC_KEY: newPublicKey() };
    const { stdout } = await promisify(execFile)(python, [fileURLToPath(new URL('vendor-client.py', import.meta.url))], { env, timeout: 240_000 });
    expect(JSON.parse(stdout)).toEqual({
      states: ['new', 'active', 'off', 'active'],
      networks: [[], ['private', 'public']],
      holder: 'one',
      refusals: { 'unknown tag': 422, 'same key': 422, 'tag with a dot': 422, 'large user data': 422, 'second address': 422, 'VPC with members': 403 },
    });
    expect(await cloud.front.held()).toEqual([]);
  } finally {
    await cloud.stop();
  }
}, 600_000);
