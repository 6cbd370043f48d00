import * as fc from 'fast-check';
import { tokenStream } from '../fact-types.js';
import { credentialsStream, type ClusterEvent } from './cluster.events.js';
import { ABSENT_CLUSTER } from './cluster.state.js';
import { CLUSTER_NAME_PATTERN } from './deployment.rules.js';
import { acceptedOperation, CLUSTER_ID, existing, servingCluster, succeeded } from './cluster.test-support.js';
import { clusterIdOfMachine, clusterNameOfNode, endpointMachineId, isDigestName, machineIdsOf, nodeIdFor, numberedNodeName } from './node-identity.js';
import { nextNodes, nodeNameFor } from '../rules-with-specs.test-support.js';

const cluster = (nodesEverReserved: number, ...names: string[]) => ({ id: 'c-orders-1', engine: 'postgresql', nodesEverReserved, nodes: names.map((name) => ({ name })) });

describe('ids and names of nodes', () => {
  it('derives ids from the cluster', () => {
    expect(nodeIdFor('c-orders-1', 3)).toBe('c-orders-1-n3');
    expect(endpointMachineId('c-orders-1')).toBe('c-orders-1-endpoint');
  });
  it('is the 32-bit FNV-1a digest, of which the upper 24 bits are kept', () => {
    // The published vector of the empty text is the offset basis 811c9dc5, that of "a" is e40c292c.
    expect(nodeNameFor('postgresql', '')).toBe('pg-811c9d');
    expect(nodeNameFor('postgresql', 'a')).toBe('pg-e40c29');
  });
  it('uses the engine itself where it has no short name', () => {
    expect(nodeNameFor('oracle', 'a')).toBe('oracle-e40c29');
  });
  it('goes on after the highest ordinal ever reserved', () => {
    expect(nextNodes(cluster(4), 2).map((node) => node.ordinal)).toEqual([5, 6]);
  });
  it('passes over an ordinal whose name a node of the cluster has', () => {
    const taken = nodeNameFor('postgresql', nodeIdFor('c-orders-1', 1));
    expect(nextNodes(cluster(0, taken), 1)).toEqual([
      { nodeId: 'c-orders-1-n2', name: nodeNameFor('postgresql', 'c-orders-1-n2'), ordinal: 2 },
    ]);
  });
  it('always has six hex digits, and no name twice in one cluster', async () => {
    await fc.assert(
      fc.property(fc.string({ minLength: 1, maxLength: 40 }), fc.integer({ min: 0, max: 1000 }), fc.integer({ min: 1, max: 16 }), (id, reserved, count) => {
        const names = nextNodes({ id, engine: 'postgresql', nodesEverReserved: reserved, nodes: [] }, count).map((node) => node.name);
        expect(new Set(names).size).toBe(count);
        for (const name of names) expect(name).toMatch(/^pg-[0-9a-f]{6}$/);
      }),
    );
  });
});

describe('a numbered name', () => {
  it('tells its cluster, also where that ends in a number', () => {
    expect(numberedNodeName({ id: 'a', name: 'shop-1' }, 2)).toBe('shop-1-2');
    expect(['shop-1-2', 'shop-1', 'pg-123456', 'cl-1-n2'].map(clusterNameOfNode)).toEqual(['shop-1', 'shop', undefined, undefined]);
  });
  it('is shortened with a digest of the cluster’s id', () => {
    expect(numberedNodeName({ id: 'a', name: 'customer-orders-production' }, 12, 24)).toBe('customer-order-e40c29-12');
    expect(numberedNodeName({ id: 'a', name: 'customer-order-production' }, 2, 24)).toBe('customer-order-e40c29-2');
  });
  it('fits the limit, ends in its number, and never looks like a name of an earlier release', async () => {
    expect(isDigestName('pg-123456')).toBe(true);
    await fc.assert(
      fc.property(fc.stringMatching(CLUSTER_NAME_PATTERN), fc.integer({ min: 1, max: 999_999 }), (name, ordinal) => {
        const named = numberedNodeName({ id: 'a', name }, ordinal, 24);
        expect([named.length <= 24, named.endsWith(`-${ordinal}`), isDigestName(named)]).toEqual([true, true, false]);
      }),
    );
  });
});

describe('the machines of a cluster', () => {
  it('may be there until all that deleted it is done', () => {
    const cluster = existing(...servingCluster());
    const deleted: ClusterEvent[] = [...servingCluster(), acceptedOperation('op-2', 'delete-cluster'), { type: 'ClusterDeleted', data: { clusterId: CLUSTER_ID } }];
    expect(machineIdsOf(ABSENT_CLUSTER)).toEqual([]);
    expect(machineIdsOf(cluster)).toEqual([...cluster.nodes.map(({ id }) => id), `${CLUSTER_ID}-endpoint`]);
    expect(machineIdsOf(existing(...deleted))).toContain(`${CLUSTER_ID}-endpoint`);
    expect(machineIdsOf(existing(...deleted, succeeded('op-2', 'delete-cluster')))).toEqual([]);
  });
  it('tell their cluster by their ids', () => {
    for (const machineId of [nodeIdFor(CLUSTER_ID, 12), endpointMachineId(CLUSTER_ID)]) expect(clusterIdOfMachine(machineId)).toBe(CLUSTER_ID);
  });
});

describe('streams beside the cluster’s own', () => {
  it('are named after what they are about', () => expect([credentialsStream('c-1'), tokenStream('t-1')]).toEqual(['credentials-c-1', 'token-t-1']));
});
