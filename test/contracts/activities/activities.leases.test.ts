import { describe, expect, it } from '@jest/globals';
import { NOBODY } from '@holdfast/workflows/contracts';
import { FIRST, Scene, SECOND } from './activities.harness.js';
import { keys, store } from './activities.store.js';

const ALLOWED = { primaryIsOff: false, dataLoss: false };

describe('a primary on a machine with a packet filter', () => {
  const serving = async (): Promise<{ scene: Scene; leases: NonNullable<Scene['world']['leases']> }> => {
    const scene = new Scene(store, keys);
    await scene.serving();
    const leases = { grantedMsAgo: 0, required: new Set<string>() };
    scene.world.leases = leases;
    return { scene, leases };
  };
  const leased = async (): Promise<Awaited<ReturnType<typeof serving>>> => {
    const made = await serving();
    await made.scene.run((a, c) => a.routeEndpoint(c), 'publish');
    return made;
  };
  const leasedNode = async (scene: Scene): Promise<unknown> => ((await scene.facts()).findLast(({ type }) => type === 'EndpointRouted')?.data as { leasedNodeId?: string }).leasedNodeId;

  it('serves during leases alone while a replica could take over, and the facts say so', async () => {
    const { scene, leases } = await leased();
    expect([await leasedNode(scene), leases.grantedTo, [...leases.required]]).toEqual([scene.id(1), scene.id(1), [scene.id(1)]]);
    // Writes wait for another primary, and it may still be this one.
    await scene.run((a, c) => a.routeEndpoint(c, { writesTo: NOBODY }), 'fence-primary');
    expect([await leasedNode(scene), [...leases.required]]).toEqual([scene.id(1), [scene.id(1)]]);
    await scene.run((a, c, id) => a.routeEndpoint(c, { without: [id(2), id(3)] }), 'leave-endpoint');
    expect([await leasedNode(scene), [...leases.required]]).toEqual([undefined, []]);
  });
  it('goes on so while every replica is drained: it gets no readers, and can take over', async () => {
    const { scene, leases } = await leased();
    for (const nodeId of [scene.id(2), scene.id(3)]) {
      await scene.run((a, c) => a.drainNode(c, nodeId, 0), 'drain');
      await scene.write([{ type: 'NodeDrained', data: { clusterId: scene.clusterId, nodeId } }]);
    }
    await scene.run((a, c) => a.routeEndpoint(c), 'publish');
    expect(scene.world.endpoint.routing?.readOnly).toEqual([]);
    expect([await leasedNode(scene), [...leases.required]]).toEqual([scene.id(1), [scene.id(1)]]);
  });
  it('needs none where it gets none: the cluster works as without leases', async () => {
    const { scene, leases } = await serving();
    leases.isShut = true;
    await scene.run((a, c) => a.routeEndpoint(c), 'publish');
    expect([await leasedNode(scene), [...leases.required]]).toEqual([undefined, []]);
  });
  it('needs none where its packet filter does not work: the step is done all the same, and says why', async () => {
    const { scene, leases } = await serving();
    leases.isBroken = true;
    const told = await scene.run((a, c) => a.routeEndpoint(c), 'publish');
    expect([await leasedNode(scene), [...leases.required]]).toEqual([undefined, []]);
    expect(told).toEqual({ notice: expect.stringContaining('the packet filter cannot be set') });
  });
  it('is replaced without its machine once its last lease is over, and not while it still gets leases', async () => {
    const { scene, leases } = await leased();
    scene.world.silent.add(scene.id(1));
    for (const step of ['preflightFailover', 'haltPrimary'] as const) {
      const failure = await scene.failureOf((a, c, id) => (step === 'haltPrimary' ? a.haltPrimary(c, id(1), ALLOWED) : a.preflightFailover(c, id(1), [id(2), id(3)], ALLOWED)));
      expect(failure.type).toBe('machine-unreachable');
    }
    leases.grantedMsAgo = 2_000;
    await scene.run((a, c, id) => a.preflightFailover(c, id(1), [id(2), id(3)], ALLOWED));
    expect(await scene.run((a, c, id) => a.haltPrimary(c, id(1), ALLOWED))).toEqual({ findings: { fencing: 'lease-expired' } });
    expect(leases.grantedTo).toBeUndefined();
    // Undone: it gets leases again, whether its machine answers or not.
    await scene.run((a, c, id) => a.unhaltPrimary(c, id(1)));
    expect(leases.grantedTo).toBe(scene.id(1));
  });
  it('comes back as the primary that it was: it is stopped before it is let out, and follows', async () => {
    const { scene, leases } = await leased();
    await scene.write([{ type: 'NodeFenced', data: { clusterId: scene.clusterId, nodeId: scene.id(1) } }, { type: 'NodePromoted', data: { clusterId: scene.clusterId, nodeId: scene.id(2), demotedId: scene.id(1) } }]);
    scene.world.server(SECOND.name).role = 'primary';
    scene.world.gate = async (call) => {
      if (call === `stop ${FIRST.name}`) expect([...leases.required]).toEqual([scene.id(1)]);
      if (call === `follow ${FIRST.name}`) expect([...leases.required]).toEqual([]);
    };
    await scene.run((a, c, id) => a.mendReplicas(c, id(2), [id(1)]));
    expect(scene.world.calls).toEqual([`stop ${FIRST.name}`, `follow ${FIRST.name}`]);
  });
});
