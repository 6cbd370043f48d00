import { expect, it } from '@jest/globals';
import { ProjectChannels } from './index.js';

it.each([
  ['ENOTFOUND', 'cannot be resolved. Check its name.'],
  ['EAI_AGAIN', 'cannot be resolved now: the name server did not answer'],
])('a lookup that ends with %s is reported as: %s', async (code, message) => {
  const channels = new ProjectChannels({} as never, [], () => Promise.reject(Object.assign(new Error(code), { code })));
  await expect(channels.check(new URL('https://hooks.invalid'))).rejects.toThrow(message);
});
