import { Readable } from 'node:stream';
import type { Command, EngineNode, RestoreJob } from '@holdfast/domain';

/** A node on which every download, and every command whose output is followed, gives this much. All else succeeds. */
export const nodeSending = (mib: number): EngineNode => {
  const text = '\0'.repeat(1024 ** 2);
  const done = (): Promise<void> => Promise.resolve();
  const exec = async ({ onOutput }: Command): Promise<object> => {
    for (let sent = 0; sent < mib; sent += 1) await onOutput?.({ stream: 'stdout', text });
    return { exitCode: 0, stdout: '', stderr: '' };
  };
  const machine = {
    dataDirectory: '/data',
    addresses: { bind: '127.0.0.1' },
    exec,
    run: exec,
    download: () => Readable.from(new Array<Buffer>(mib).fill(Buffer.from(text))),
    readFile: () => Promise.resolve(''),
    serviceStatus: () => Promise.resolve({ state: 'absent' }),
    assertFencingToken: done,
    removeService: done,
    removePath: done,
  };
  return { name: 'node', engineVersion: '1', machine } as unknown as EngineNode;
};

/** A restore of a backup with one object of the recorded size, on a node where every file has this content. */
export const restoreOf = (engine: string, object: { name: string; bytes: number }, content: Iterable<Buffer>): RestoreJob => {
  const node = nodeSending(0);
  node.machine.download = () => Readable.from(content);
  node.machine.readFile = () => Promise.reject(new Error('readFile is only for small files.'));
  const chain = [{ objects: [object], dataBytes: 1, details: { engine: `${engine} ${node.engineVersion}` } }];
  const credentials = { superuser: { user: 'holdfast', password: 'secret' }, application: { user: 'app' } };
  return { node, chain, credentials, repository: { get: () => Promise.resolve() } } as unknown as RestoreJob;
};
