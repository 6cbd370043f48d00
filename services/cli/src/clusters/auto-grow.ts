import { GIB, readSize } from '@holdfast/domain/grammar';
import { HoldfastApi } from '../client/holdfast-api.js';
import { reasonOption, type Leaf } from '../leaf.js';
import { malformed } from '../problem.js';

export const autoGrow: Leaf<{ reason?: string }> = {
  usage: 'auto-grow <cluster> <limit>',
  summary: 'Let the disks of a cluster on a cloud grow automatically up to a size, or turn that off',
  examples: ['./holdfast clusters auto-grow shop 1TB', './holdfast clusters auto-grow shop off'],
  options: [reasonOption()],
  run: async (context, [cluster = '', limit = ''], { reason }) => {
    const api = new HoldfastApi(context);
    const body = { diskLimitBytes: limitOf(limit), ...(reason === undefined ? {} : { reason }) };
    context.document(await api.PUT('/v1/clusters/{cluster}/settings', { params: { path: { cluster } }, body }));
    context.print(`Automatic disk growth of ${cluster}: ${growthText(body.diskLimitBytes)}.\n`);
    if (body.diskLimitBytes === 0) return;
    context.say('Where the disk comes with the machine type, growth restarts the nodes. It waits for any maintenance window, unless a disk is nearly full.');
  },
};

export const growthText = (limitBytes: number): string => (limitBytes === 0 ? 'off' : `up to ${Math.floor(limitBytes / GIB)} GiB for each node`);

const limitOf = (limit: string): number => {
  const bytes = limit.trim().toLowerCase() === 'off' ? 0 : readSize(limit, GIB).value;
  if (bytes !== undefined) return bytes;
  throw malformed(`${JSON.stringify(limit)} is not a disk limit. Give a size such as 500GB or 1TB, or off.`);
};
