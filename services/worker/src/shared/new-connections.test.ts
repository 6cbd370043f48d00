import { afterEach, expect, it, jest } from '@jest/globals';
import { HEALTHY, type ClusterNode, type NodeFinding } from '@holdfast/domain';
import { WithNewConnections } from './new-connections.js';

afterEach(() => void jest.useRealTimers());

const SILENT: NodeFinding = { condition: 'unreachable', evidence: 'No answer.' };
const hangs = (): Promise<NodeFinding> => new Promise((resolve) => setTimeout(resolve, 3_000, SILENT));
const WARNED = { condition: 'healthy', evidence: expect.stringContaining('accepts no new ones') };

it.each<[string, string, () => Promise<NodeFinding>, Record<string, unknown>]>([
  ['primary', 'hang', hangs, { condition: 'unreachable', acceptsNobody: true }],
  ['member', 'hang', hangs, { condition: 'not-serving' }],
  ['primary', 'are too many', async () => ({ condition: 'not-serving', evidence: 'Too many clients.' }), WARNED],
  ['primary', 'are closed at once', async () => SILENT, WARNED],
  ['primary', 'are refused their login', () => Promise.reject(new Error('Denied.')), WARNED],
])('judges a %s whose new connections %s, once that has lasted and until it ends', async (role, _, fault, expected) => {
  jest.useFakeTimers();
  let isFaulty = true;
  const probe = new WithNewConnections((isKept) => ({ look: async () => (isKept || !isFaulty ? HEALTHY : fault()), close: () => undefined }));
  const look = () => probe.look({ name: 'shop-1', role } as ClusterNode);
  const after = async (seconds: number) => {
    for (let second = 0; second < seconds; second += 1) await look().then(() => jest.advanceTimersByTimeAsync(1_000));
    return look();
  };
  expect(await after(40)).toEqual(HEALTHY);
  expect(await after(20)).toMatchObject(expected);
  isFaulty = false;
  expect(await after(20)).toEqual(HEALTHY);
});
