import { specOf } from '@holdfast/engines/specs';
import type { EngineSpec } from '../catalogue/engine-traits.js';
import type { PeersTrait } from '../catalogue/peers-trait.js';
import type { CloudOrder } from '../cloud/cloud-machine.js';
import { whyTooLittleMemory } from '../resize/resize.rules.js';
import type { ClusterNode } from './cluster.shape.js';
import { CLUSTER_ID, deployInput, existing, node, requestedCluster, reservedIn, servingCluster } from './cluster.test-support.js';
import { deploymentFaults } from './deployment.rules.js';
import { defaultPlanFor, memoryFaults, peersFaults, shapeOfPeers } from './peers.rules.js';
import { peersShape } from './peers.test-support.js';
import { whyTooSmallToJoin } from './tuning.js';

const GIB = 1024 ** 3;
const engine = 'influxdb';
const single = { nodesMin: 1, hasVoters: false, keepsCopies: false };
const peers: PeersTrait = {
  modes: { single, 'multi-primary': { nodesMin: 2, hasVoters: true, keepsCopies: true }, sharded: { ...single, nodesMin: 2 } },
  ...{ memoryBytesMin: 2 * GIB, safeWrites: '', restoreGives: '' },
};
const SPEC: EngineSpec = { ...specOf(engine), traits: { ...specOf(engine).traits, peers } };

describe('a request for peers', () => {
  it.each([
    [{}, 'single', 1, undefined],
    [{ nodes: 4 }, 'multi-primary', 4, undefined],
    [{ mode: 'multi-primary' }, 'multi-primary', 3, undefined],
    [{ mode: 'sharded' }, 'sharded', 2, undefined],
    [{ shards: 5, replicasPerShard: 0 }, 'sharded', 5, undefined],
    [{ mode: 'primary-replica' }, 'primary-replica', 1, undefined],
    [{ nodes: 2 }, 'multi-primary', 2, 'too-few-members'],
    [{ shards: 1 }, 'sharded', 1, 'too-few-members'],
    [{ mode: 'single', nodes: 2 }, 'single', 2, 'invalid-node-count'],
    [{ shards: 2, nodes: 4 }, 'sharded', 4, 'invalid-node-count'],
    [{ mode: 'sharded', replicasPerShard: 1 }, 'sharded', 2, 'invalid-node-count'],
    [{ mode: 'multi-primary', shards: 3 }, 'multi-primary', 3, 'shards-not-in-mode'],
  ] as const)('%j is %s with %i nodes, and has the fault %s', (asked, mode, nodes, code) => {
    const shape = shapeOfPeers(peers, { engine, ...asked });
    expect([shape.mode, shape.nodes, peersFaults(SPEC, { engine, ...shape })[0]?.code]).toEqual([mode, nodes, code]);
  });

  it('stays single where the engine has no other mode', () => {
    expect(shapeOfPeers({ ...peers, modes: { single } }, { engine, nodes: 3 })).toEqual({ mode: 'single', nodes: 3 });
  });

  it('gets the smallest plan that fits', () => {
    expect([defaultPlanFor(SPEC, 'local'), defaultPlanFor(SPEC, 'ssh'), defaultPlanFor(undefined, 'local')]).toEqual(['SMALL-1C-2G', 'HOST', 'SMALL-1C-1G']);
  });

  it('is refused with too little memory in a plan, a cloud’s machine, a host or a resize', () => {
    const input = deployInput({ ...peersShape(engine, 1), plan: 'SMALL-1C-1G' });
    expect(deploymentFaults([SPEC], input, { engineVersions: SPEC.versions })).toMatchObject([{ field: 'plan', code: 'size-too-small' }]);
    expect(memoryFaults(SPEC, { plan: 'HOST', cloudOrder: { machine: { memoryBytes: GIB } } as CloudOrder })).toHaveLength(1);
    expect(memoryFaults(SPEC, {})).toEqual([]);
    const cluster = existing(...servingCluster(input));
    expect([GIB, 1.9 * GIB].map((bytes) => whyTooSmallToJoin(SPEC, cluster, bytes))).toEqual([expect.stringContaining('needs at least 2'), undefined]);
    const resize = { node: { ...cluster.nodes[0], plan: 'LARGE-4C-8G' } as ClusterNode, to: { plan: 'SMALL-1C-1G' } };
    expect(whyTooLittleMemory(SPEC, cluster, resize, {})).toContain('needs at least 2');
  });
});

describe('the mode of peers', () => {
  it('changes when a second node is reserved, and back when it is released', () => {
    const grown = [...servingCluster(peersShape(engine, 1)), reservedIn(peersShape(engine, 1), 2)];
    expect(existing(...grown).mode).toBe('multi-primary');
    expect(existing(...grown, { type: 'NodeReleased', data: { clusterId: CLUSTER_ID, nodeId: node(2).nodeId } }).mode).toBe('single');
  });

  it('stays during a deployment, and with shards', () => {
    const [three, shards] = [peersShape(engine, 3), peersShape(engine, 2, 'sharded')];
    expect(existing(...requestedCluster(three), reservedIn(three, 1)).mode).toBe('multi-primary');
    expect(existing(...servingCluster(shards), reservedIn(shards, 3)).mode).toBe('sharded');
  });
});
