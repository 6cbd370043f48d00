import type { EngineNode, ServerBackup } from '@holdfast/domain';
import type { OpenCluster } from '../cluster/cluster-access.js';
import { checkExtensions } from './extensions.js';

const open = { engine: { extensions: { versionsOn: async () => ({ vector: '0.8.1' }) } } } as unknown as OpenCluster;
const check = (backup: Partial<ServerBackup>): Promise<unknown> => checkExtensions(open, { name: 'pg-1' } as EngineNode, backup as ServerBackup);

describe('a restore', () => {
  it('fails for good on a node whose extension is too old', async () => {
    await expect(check({ extensions: { vector: '0.9.0' } })).rejects.toMatchObject({ code: 'extension-too-old', node: 'pg-1', final: true });
  });

  it('tells of an older patch release, and of nothing else', async () => {
    expect(await check({ extensions: { vector: '0.8.6' } })).toEqual({ notice: expect.stringContaining('vector 0.8.6, and the node has 0.8.1') });
    expect([await check({ extensions: { vector: '0.8.0' } }), await check({})]).toEqual([undefined, undefined]);
  });
});
