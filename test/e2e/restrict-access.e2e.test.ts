import { connect } from 'node:net';
import { connect as encrypt } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { eventually } from '../support/api-client.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

const [FRIEND, STRANGER] = ['127.0.0.21', '127.0.0.22'] as const;

describe('restrict-access on this computer', () => {
  let stack: TestStack;
  beforeAll(async () => {
    stack = await TestStack.start();
    await stack.deploy('guarded', { engine: 'valkey', version: '9', nodes: 2 });
  }, 240_000);
  afterAll(() => stack.stop(), 120_000);

  /** A client of the read-write address; what it was told, and whether its connection is over. */
  const client = async (from: string): Promise<{ text: string; isOver: boolean }> => {
    const { endpoint, nodes } = await readCluster(stack, 'guarded');
    const seen = { text: '', isOver: false };
    const plain = connect({ host: endpoint?.address ?? '', port: endpoint?.readWritePort ?? 0, localAddress: from });
    const socket = nodes[0]?.certificate === undefined ? plain : encrypt({ socket: plain, rejectUnauthorized: false });
    socket.on('data', (piece) => (seen.text += piece.toString())).on('error', () => undefined).on('close', () => (seen.isOver = true));
    socket.write('PING\r\n');
    await eventually('it is served or refused', 60_000, async () => seen.text !== '' || seen.isOver || undefined);
    return seen;
  };
  const served = async (): Promise<boolean[]> => [(await client(FRIEND)).text !== '', (await client(STRANGER)).text !== ''];
  const cli = async (...argv: string[]): Promise<{ code: number; text: string }> => {
    const { exitCode, stdout, stderr } = await stack.cli(...argv);
    return { code: exitCode, text: stdout + stderr };
  };

  it('lets the listed ones in, from the command line to the endpoint, and cuts others off', async () => {
    const [staying, leaving] = [await client(FRIEND), await client(STRANGER)];
    expect(await cli('access', 'allow', 'guarded', FRIEND)).toEqual({ code: 2, text: expect.stringContaining('--allow-lockout') });
    expect(await served()).toEqual([true, true]);
    expect(await cli('access', 'allow', 'guarded', FRIEND, '127.0.0.1', '--wait')).toMatchObject({ code: 0 });
    await eventually('the other is cut off', 60_000, async () => leaving.isOver || undefined);
    expect([staying.isOver, ...(await served())]).toEqual([false, true, false]);
    expect((await stack.cli('access', 'list', 'guarded')).stdout).toBe(`127.0.0.1\n${FRIEND}\n`);
  }, 240_000);

  it('holds while the cluster grows and is repaired, until it is opened', async () => {
    await stack.succeeded(await stack.api.accepted('POST', '/clusters/guarded/nodes', {}));
    await stack.succeeded(await stack.api.accepted('POST', '/clusters/guarded/repair', {}));
    expect(await served()).toEqual([true, false]);
    expect(await cli('access', 'open', 'guarded', '--wait')).toMatchObject({ code: 0 });
    expect(await served()).toEqual([true, true]);
    expect((await stack.cli('access', 'list', 'guarded')).stdout).toBe('');
  }, 240_000);
});
