import { describe, expect, it } from '@jest/globals';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { existing, node, servingCluster } from '../cluster/cluster.test-support.js';
import { healthOfCluster, neededFailover, neededRepair, whyNoFailover } from '../rules-with-specs.test-support.js';
import { failoverTrigger } from './cluster-health.js';
import { neededReplacement } from './node-replacement.js';
import { contentsInWords, isDiskFull } from './disk-health.js';
import type { NodeFinding, NodeReading } from './node-reading.js';

const [MIB, GIB] = [1024 ** 2, 1024 ** 3];
const LATER = new Date(24 * 3_600_000);
const provisioned = (cluster: ExistingCluster): ExistingCluster => ({ ...cluster, nodes: cluster.nodes.map((each) => ({ ...each, address: '127.0.0.1' })) });
const sync = provisioned(existing(...servingCluster({ replication: 'sync' })));
const group = provisioned(existing(...servingCluster({ engine: 'mariadb', mode: 'multi-primary' })));

type Seen = Partial<NodeFinding>;
const seen = (...findings: Seen[]): NodeReading[] =>
  findings.map((finding, at) => ({ nodeId: node(at + 1).nodeId, condition: 'healthy', evidence: '', since: new Date(0).toISOString(), ...finding }));
const SHORT: Seen = { isDiskShort: true };
const FULL: Seen = { ...SHORT, disk: { fullness: 'full' }, evidence: 'Its disk is full.' };
const DOWN: Seen = { condition: 'unreachable', isDown: true };
const CUT_OFF: Seen = { condition: 'replication-broken' };
const STOPPED: Seen = { ...DOWN, ...FULL };

it('a disk is full below 5 % and 256 MiB', () => {
  const cases = [
    [255 * MIB, 1024 * GIB],
    [256 * MIB, 1024 * GIB],
    [51 * MIB, GIB],
    [52 * MIB, GIB],
  ] as const;
  expect(cases.map(([diskFreeBytes, diskTotalBytes]) => isDiskFull({ diskFreeBytes, diskTotalBytes }))).toEqual([true, false, true, false]);
});

it('what fills a disk is told with the largest part first', () => {
  const contents = { dataBytes: GIB, logBytes: 3 * GIB, keptBytes: 0, workBytes: 4_096, otherBytes: 5 * MIB };
  expect([contentsInWords(contents), contentsInWords(undefined)]).toEqual(['It holds 3 GiB of log, 1 GiB of data, 5 MiB of other files.', '']);
});

describe('a primary that its full disk has stopped', () => {
  it('is replaced by a replica with room that has every commit', () => {
    const readings = seen(STOPPED, { ...CUT_OFF, ...SHORT }, CUT_OFF);
    expect([neededFailover(sync, readings, LATER), failoverTrigger(sync, readings).rule]).toEqual([{}, 'disk-full']);
    expect(healthOfCluster(sync, { nodes: readings })?.advice).toMatch(/^Enlarge the disk.*only once a day/);
  });

  it.each<[string, ExistingCluster, NodeReading[], RegExp]>([
    ['all replicas are nearly full', sync, seen(STOPPED, { ...CUT_OFF, ...SHORT }, { ...CUT_OFF, ...SHORT }), /lack room too.*Enlarge/],
    ['the replica with room is down', sync, seen(STOPPED, { ...CUT_OFF, ...SHORT }, DOWN), /or are down.*Enlarge/],
    ['one replica is full', sync, seen(STOPPED, { ...CUT_OFF, ...FULL }, CUT_OFF), /lack room too/],
    ['replication is asynchronous', existing(...servingCluster()), seen(STOPPED, CUT_OFF, CUT_OFF), /may lack acknowledged writes.*fail-over orders/],
    ['it has no replica', existing(...servingCluster({ nodes: 1 })), seen(STOPPED), /^Enlarge/],
    ['it has just got room', sync, seen({ ...DOWN, disk: { fullness: 'freed' } }, CUT_OFF, CUT_OFF), /restarts within seconds/],
  ])('stays when %s', (_, cluster, readings, why) => {
    expect([neededFailover(cluster, readings, LATER), whyNoFailover(cluster, readings)]).toEqual([undefined, expect.stringMatching(why)]);
  });

  it.each<Seen>([{ isQuiet: true }, { isSilent: true }, { hasCrashed: true }])('is replaced as usual once its machine is lost: %j', (lost) => {
    const readings = seen({ ...FULL, condition: 'unreachable', ...lost }, { ...CUT_OFF, ...SHORT }, { ...CUT_OFF, ...SHORT });
    expect([neededFailover(sync, readings, LATER), failoverTrigger(sync, readings).rule === 'disk-full']).toEqual([{}, false]);
  });
});

describe('a node with a full disk', () => {
  it('has advice, whether its server answers or not', () => {
    for (const readings of [seen(FULL, {}, {}), seen({}, STOPPED, {})]) {
      expect(healthOfCluster(sync, { nodes: readings })).toMatchObject({
        state: 'degraded',
        advice: expect.stringMatching(/^Enlarge the disk.*troubleshoot\.md\.$/),
      });
    }
  });

  it('is left out of repairs until it has room', () => {
    expect(neededRepair(sync, seen({}, { ...CUT_OFF, ...FULL }, {}), LATER)).toBeUndefined();
    expect(neededRepair(sync, seen({}, { ...CUT_OFF, ...FULL }, CUT_OFF), LATER)).toEqual({ leaveOut: [node(2).nodeId] });
    expect(neededRepair(sync, seen({}, { ...CUT_OFF, ...SHORT }, {}), LATER)).toEqual({});
    expect(neededRepair({ ...sync, engine: 'mariadb' }, seen(FULL, {}, {}), LATER)).toBeUndefined();
  });

  it('keeps a group from being restarted only if half of it is full, and is not replaced', () => {
    expect([neededRepair(group, seen(STOPPED, DOWN, DOWN), LATER), neededRepair(group, seen(STOPPED, STOPPED, DOWN), LATER)]).toEqual([{}, undefined]);
    const replacing = { ...group, replaceAfterMs: 60_000 };
    expect([DOWN, STOPPED].map((lost) => neededReplacement(replacing, seen({}, {}, lost), LATER))).toEqual([{ replace: group.nodes[2]?.name }, undefined]);
  });
});
