import { expect, it } from '@jest/globals';
import { CloudRefused, CloudUnavailable } from './cloud.js';

it("tells a cloud's refusal from its silence by the name", () => {
  expect(new CloudRefused('cloud-no-capacity', 'Sold out.')).toMatchObject({ name: 'CloudRefused', code: 'cloud-no-capacity', message: 'Sold out.' });
  expect(new CloudUnavailable('Down.').name).toBe('CloudUnavailable');
});
