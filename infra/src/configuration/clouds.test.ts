import { expect, it } from '@jest/globals';
import { readCloudSettings } from './clouds.js';

it('reads the release and each cloud’s endpoint', () => {
  const env = { HOLDFAST_HETZNER_ENDPOINT: 'http://127.0.0.1:0/', HOLDFAST_AWS_ENDPOINT: 'https://example.org', HOLDFAST_DIGITALOCEAN_ENDPOINT: '' };
  expect(readCloudSettings(env, Error)).toEqual({ debianRelease: 13, endpoints: { hetzner: 'http://127.0.0.1:0', aws: 'https://example.org' } });
  expect(() => readCloudSettings({ HOLDFAST_CLOUD_DEBIAN: '11' }, Error)).toThrow('use 12 or 13');
});

it.each(['http://example.org', 'http://127.0.0.1.example.org', 'https://example.org/v1', 'https://a:b@example.org', 'example.org'])('refuses %s', (url) => {
  expect(() => readCloudSettings({ HOLDFAST_AWS_ENDPOINT: url }, Error)).toThrow('HOLDFAST_AWS_ENDPOINT must be an address without a path');
});
