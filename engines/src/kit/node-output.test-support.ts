import { Readable } from 'node:stream';
import type { Command, EngineNode } from '@holdfast/domain';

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
