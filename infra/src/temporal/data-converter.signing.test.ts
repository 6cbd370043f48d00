import { describe, expect, it } from '@jest/globals';
import { defaultPayloadConverter, type Payload, type SerializationContext } from '@temporalio/common';
import { parseCodecKeys } from './keys.js';
import { EncryptionCodec, PayloadRefused, SigningCodec } from './data-converter.js';

const line = (id: string, fill: number): string => `${id} ${Buffer.alloc(32, fill).toString('base64')}\n`;
const keys = parseCodecKeys(line('k1', 1));
const codec = new SigningCodec(keys);

const workflow = (workflowId: string): SerializationContext => ({ type: 'workflow', namespace: 'default', workflowId });
const activity = (activityId: string, workflowId = 'op-1'): SerializationContext => ({ type: 'activity', namespace: 'default', workflowId, activityId, isLocal: false });
const plain = (...values: readonly unknown[]): Payload[] => values.map((value) => defaultPayloadConverter.toPayload(value));
const CALL = plain({ step: 'stop-nodes' }, 'node-1');

describe('signed payloads', () => {
  it('are shown by Temporal as they are, and read again', async () => {
    const signed = await codec.encode(CALL, activity('1'));
    expect(signed.map(({ data }) => data)).toEqual(CALL.map(({ data }) => data));
    expect(signed.map(({ metadata }) => metadata?.['encoding'])).toEqual(CALL.map(({ metadata }) => metadata?.['encoding']));
    expect(await codec.decode(signed, activity('1'))).toEqual(CALL);
  });
  it('are refused without a signature, with a sentence', async () => {
    await expect(codec.decode(CALL, workflow('op-1'))).rejects.toMatchObject({
      type: 'PayloadRefused',
      message: expect.stringContaining('op-1 is not signed'),
    });
  });
  it.each<[string, (signed: Payload[]) => Payload[]]>([
    ['data that was changed', ([first, second]) => [first!, { ...second!, data: Buffer.from('"node-2"') }]],
    ['an encoding that was changed', ([first, second]) => [first!, { ...second!, metadata: { ...second!.metadata, encoding: Buffer.from('binary/plain') } }]],
    ['a payload that was left out', ([first]) => [first!]],
    ['payloads in another order', ([first, second]) => [second!, first!]],
    ['an unsigned payload behind a signed one', ([first]) => [first!, CALL[1]!]],
  ])('are refused with %s', async (_, change) => {
    const signed = await codec.encode(CALL, activity('1'));
    await expect(codec.decode(change(signed), activity('1'))).rejects.toThrow('invalid signature');
  });
  it('are refused in a Nexus operation, although they were signed without a context', async () => {
    const nexus = { type: 'nexus', endpoint: 'e', service: 's', operation: 'o' } as const;
    await expect(codec.decode(await codec.encode(CALL), nexus)).rejects.toThrow('Nexus operation o');
  });
  it.each([
    ['another workflow', activity('1', 'op-2')],
    ['another activity', activity('2')],
    ['the workflow itself', workflow('op-1')],
    ['an activity that no workflow has called', { type: 'activity', namespace: 'default', activityId: '1', isLocal: false } as const],
  ])('are refused by %s', async (_, place) => {
    await expect(codec.decode(await codec.encode(CALL, activity('1')), place)).rejects.toThrow(PayloadRefused);
  });
  it("are not expected of Temporal's own note that it cancelled a waiting activity, which is dropped with all behind it", async () => {
    expect(await codec.decode(plain('ACTIVITY_ID_NOT_STARTED', 'node-1'), activity('1'))).toEqual([]);
    await expect(codec.decode(plain('ACTIVITY_ID_NOT_STARTED'), workflow('op-1'))).rejects.toThrow('is not signed');
  });
  it('are refused without a signature and without bytes, for which the SDK gives an empty array', async () => {
    await expect(codec.decode([{ metadata: {}, data: [] as unknown as Uint8Array }], activity('1'))).rejects.toThrow(PayloadRefused);
  });
  it('are read after the key was rotated, and refused with a key that is not known', async () => {
    const rotated = new SigningCodec(parseCodecKeys(line('k2', 2) + line('k1', 1)));
    expect(await rotated.decode(await codec.encode(CALL), undefined)).toEqual(CALL);
    await expect(codec.decode(await rotated.encode(CALL))).rejects.toThrow('"k2" is not known');
    await expect(codec.decode(await new SigningCodec(parseCodecKeys(line('k1', 9))).encode(CALL))).rejects.toThrow(PayloadRefused);
  });
  it('can be encrypted, and encryption alone does not make them trusted', async () => {
    const encryption = new EncryptionCodec(keys);
    const sealed = await encryption.encode(await codec.encode(CALL, workflow('op-1')), workflow('op-1'));
    const opened = await codec.decode(await encryption.decode(sealed, workflow('op-1')), workflow('op-1'));
    expect(opened.map((payload) => defaultPayloadConverter.fromPayload(payload))).toEqual([{ step: 'stop-nodes' }, 'node-1']);
    await expect(codec.decode(await encryption.decode(CALL, workflow('op-1')), workflow('op-1'))).rejects.toThrow('is not signed');
  });
});
