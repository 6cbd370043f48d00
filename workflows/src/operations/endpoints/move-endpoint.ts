import {
  addressPlaceOf,
  canonicalEndpointChoice,
  clientAddressOf,
  endpointFaults,
  findNode,
  followsPrimary,
  holderCandidates,
  holderOf,
  primaryOf,
  topologyOf,
  traitsOfProvider,
  withAddressOn,
  type AddressPlace,
  type ClusterNode,
  type EndpointOnNodes,
  type Fault,
  type Refusal,
  type Warning,
} from '@holdfast/domain';
import { namesThat } from '@holdfast/domain/grammar';
import { operation, type Given, type InputOf, type RunbookGiven, type StepUndo } from '../../lib/operation.js';
import { conflict, invalid, namesOf, notFound } from '../../lib/plan-operation.js';
import { checkAddress, ONLY_READS } from '../shared/common-steps.js';
import { ENDPOINT_FIELDS, followingWarnings } from '../shared/fields/endpoint-choice.js';
import { certifyForEndpoint, FINISH_MOVE, MOVE_PAUSE_MS, whatClientsDo } from '../shared/endpoint-steps.js';
import { orderCertificate } from '../shared/public-certificate-steps.js';

const INPUT = {
  to: { type: 'text', option: '--to <node>', description: 'The node to move the endpoint to, by id or name. Default: a replica.', example: 'shop-2' },
  address: { ...ENDPOINT_FIELDS.address, description: `${ENDPOINT_FIELDS.address.description} Or the endpoint host’s own address, to keep it.` },
  dnsName: ENDPOINT_FIELDS.dnsName,
  addressOn: {
    ...ENDPOINT_FIELDS.addressOn,
    description: 'With `primary`, losing a replica pauses no write. With `replica`, pooled connections survive a switchover. A move to a replica implies that.',
  },
} as const;

type Input = InputOf<typeof INPUT>;
type Asked = Pick<Given<Input>, 'cluster' | 'input'>;

/**
 * Everything is prepared while the old endpoint serves, and can be undone until it moves. An endpoint that has a machine of its own is converted,
 * and the machine is freed. See decision 0147.
 */
export const moveEndpoint = operation<typeof INPUT, Input>({
  name: 'move-endpoint',
  summary: 'Moves the endpoint to another node, or gives it an address or a DNS name. An endpoint on a dedicated machine moves onto the nodes.',
  route: 'POST /v1/clusters/{cluster}/move-endpoint',
  permission: 'endpoint.move',
  command: 'clusters move-endpoint <cluster>',
  examples: [
    'shop --address-on primary --plan-only',
    'shop --to shop-2 --confirm shop --wait',
    'shop --address 10.0.0.50',
    'shop --dns-name shop.db.example.org',
  ],
  confirm: true,
  duringMigration: 'never',
  input: INPUT,
  complete: (input) => ({ ...input, ...canonicalEndpointChoice(input) }),
  refuse: ({ cluster, input }) => refuseKind({ cluster, input }) ?? refuseChange({ cluster, input }) ?? refuseTarget({ cluster, input }),
  changes: (given) => [{ name: 'endpoint', from: holderOf(given.cluster)?.name ?? 'its own machine', to: (targetOf(given) as ClusterNode).name }],
  runbook: (given) => {
    const { cluster } = given;
    const target = targetOf(given) as ClusterNode;
    const holder = holderOf(cluster);
    const back = `--to ${holder?.name}${placeFor(given, target) === undefined ? '' : ` --address-on ${addressPlaceOf(cluster)}`}`;
    if (isChange(given)) change(given, target);
    else moveOnly(given, target);
    return {
      nodesTouched: isChange(given) ? cluster.nodes : [target],
      writePauseMs: breaksConnections(given, target) ? MOVE_PAUSE_MS * (keepsAddress(given) ? 3 : 1) : 0,
      dataAtRisk: 'Nothing that was committed: no server is restarted.',
      warnings: warningsOf(given, target),
      destroysEndpoint: isConversion(given),
      undo: holder === undefined ? 'None: the endpoint stays on nodes.' : `Move it again: ./holdfast clusters move-endpoint ${cluster.name} ${back}.`,
    };
  },
});

const wantedOf = ({ cluster, input: { address, dnsName } }: Asked): EndpointOnNodes => ({
  ...cluster.endpointOnNodes,
  ...(cluster.cloud && !cluster.private && { isFromCloud: true }),
  ...(address !== undefined && { address }),
  ...(dnsName !== undefined && { dnsName }),
});

/** Where the address is to be from now on; undefined if that stays as it is. */
const placeFor = ({ cluster, input }: Asked, target: ClusterNode): AddressPlace | undefined =>
  input.addressOn ?? (followsPrimary(cluster) && target.role !== 'primary' && target !== holderOf(cluster) ? 'replica' : undefined);

const isConversion = ({ cluster }: Pick<Asked, 'cluster'>): boolean => holderOf(cluster) === undefined;
const changesAddress = (asked: Asked): boolean => wantedOf(asked).address !== asked.cluster.endpointOnNodes?.address;
const changesName = (asked: Asked): boolean => wantedOf(asked).dnsName !== asked.cluster.endpointOnNodes?.dnsName;
/** Whether more changes than the holder. */
const isChange = (asked: Asked): boolean => isConversion(asked) || changesAddress(asked) || changesName(asked);
const keepsAddress = (asked: Asked): boolean =>
  isConversion(asked) && asked.input.address !== undefined && asked.input.address === asked.cluster.endpoint?.address;
const breaksConnections = (asked: Asked, target: ClusterNode): boolean => target !== holderOf(asked.cluster) || changesAddress(asked);

const isAt = (node: ClusterNode, address: string | undefined): boolean =>
  address !== undefined && [node.address, ...Object.values<string>({ ...node.addresses })].includes(address);

/** A new address or name alone leaves the endpoint on its node. */
const targetOf = (asked: Asked): ClusterNode | undefined => {
  const { cluster, input } = asked;
  if (input.to !== undefined) return findNode(cluster, input.to);
  const holder = holderOf(cluster);
  const other = holderCandidates(cluster).find((node) => node !== holder && node.drained !== true);
  if (input.addressOn === 'primary') return primaryOf(cluster);
  if (input.addressOn === 'replica') return holder?.role === 'replica' ? holder : (other ?? holder);
  return holder !== undefined && isChange(asked) ? holder : other;
};

const refuseKind = ({ cluster, input }: Asked): Refusal | undefined => {
  const { name, engine, mode, provider } = cluster;
  if (!topologyOf(cluster).hasEndpoint) return conflict('no-endpoint', `Cluster ${name} is ${mode}: clients connect to its nodes.`);
  const faults = endpointFaults({ ...input, endpoint: 'nodes', engine, mode, provider });
  return faults.length === 0 ? undefined : invalid(...(faults as [Fault, ...Fault[]]));
};

const refuseChange = (asked: Asked): Refusal | undefined => {
  if (!isChange(asked)) return undefined;
  const { cluster, input } = asked;
  const owner = cluster.nodes.find((node) => isAt(node, input.address));
  if (owner !== undefined) {
    return invalid({ field: 'address', code: 'address-in-use', detail: `${input.address} is the address of ${owner.name}. Use a spare one in its network.` });
  }
  if (keepsAddress(asked) && !traitsOfProvider(cluster.provider).hasHosts) {
    const detail = `${input.address} belongs to the endpoint's machine, and its provider would give it to another machine. Give a spare address.`;
    return invalid({ field: 'address', code: 'address-in-use', detail });
  }
  if (cluster.aside !== undefined) {
    const remedy = `First run ./holdfast backups accept ${cluster.name}.`;
    return conflict('restore-not-accepted', `The standby nodes of a restore in place cannot be prepared for the new endpoint. ${remedy}`);
  }
  const absent = cluster.nodes.filter(({ status }) => status !== 'active');
  if (absent.length === 0) return undefined;
  return conflict(
    'node-not-active',
    `Every node has to be prepared, and ${namesThat(namesOf(absent), 'is', 'are')} out of service. Repair the cluster, or remove what is out of service.`,
  );
};

const refuseTarget = (asked: Asked): Refusal | undefined => {
  const { cluster, input } = asked;
  const target = targetOf(asked);
  if (target === undefined) {
    return input.to === undefined
      ? conflict('no-other-node', `No other node of ${cluster.name} could hold the endpoint. Add a node, or undrain one.`)
      : notFound('unknown-node', `Cluster ${cluster.name} has no node ${input.to}. It has: ${namesOf(cluster.nodes).join(', ')}.`);
  }
  if (input.addressOn === 'primary' && target.role !== 'primary') {
    return invalid({ field: 'to', code: 'contradicting-fields', detail: `${target.name} is not the primary. Leave out --to, or promote that node first.` });
  }
  // Programs for earlier releases do not expect the address on the primary, and may move it there.
  const mayStay = isChange(asked) || input.addressOn !== undefined || followsPrimary(cluster);
  if (target === holderOf(cluster)) return mayStay ? undefined : conflict('already-holder', `${target.name} already holds the endpoint.`);
  if (target.drained === true) return conflict('node-drained', `${target.name} is drained: undrain it first (nodes undrain).`);
  return target.status === 'active' ? undefined : conflict('node-not-active', `${target.name} is ${target.status}; only an active node can hold the endpoint.`);
};

const moveOnly = (given: RunbookGiven<Input>, target: ClusterNode): void => {
  const { step, forwardStep } = given;
  const place = placeFor(given, target);
  step('move-endpoint', {
    ...(breaksConnections(given, target)
      ? { title: `Move the endpoint to ${target.name}. Connections through it drop once.`, writes: 'paused' }
      : { title: `Make sure that the endpoint is open on ${target.name}.` }),
    nodes: [target],
    deadline: '3m',
    do: ({ endpoint }) => endpoint.moveEndpoint({ to: target.id }),
    undo: FINISH_MOVE,
  });
  if (place !== undefined) {
    // The routing after it changes the number of grantors.
    forwardStep('record-choice', {
      title: `Record that the address ${place === 'primary' ? 'follows' : 'does not follow'} the primary.`,
      deadline: '1m',
      do: ({ record }) => record({ type: 'EndpointChosen', onNodes: withAddressOn(wantedOf(given), place) }),
    });
  }
  forwardStep('confirm-routing', {
    title: 'Make sure that both addresses route to the active nodes.',
    deadline: '1m',
    do: ({ endpoint }) => endpoint.routeEndpoint(),
    skippable: 'by-watcher',
  });
};

const change = (given: RunbookGiven<Input>, target: ClusterNode): void => {
  const { cluster, step, forwardStep } = given;
  const { address = '' } = wantedOf(given);
  const isKept = keepsAddress(given);
  // First, so that the name stays as it is if the CA refuses the new one.
  if (changesName(given) && cluster.pool?.publicCertificate !== undefined) orderCertificate(given, String(wantedOf(given).dnsName));
  prepare(given, placeFor(given, target));
  if (isKept) {
    // The address is the host's own, so only its owner can take it off.
    step('await-address', {
      title: `Wait until you have switched the host at ${address} off, or given it another address. It keeps serving until then.`,
      deadline: '1h',
      do: ({ endpoint }) => endpoint.awaitFreeAddress(address, target.id),
      noUndo: ONLY_READS,
    });
  }

  // Point of no return: clients may have found the new endpoint.
  const breaks = breaksConnections(given, target);
  forwardStep('move-endpoint', {
    title: breaks
      ? `Open the endpoint on ${target.name}, and ${isKept ? 'release that host' : 'close the former one'}. Connections through it drop once.`
      : `Make sure that the endpoint is open on ${target.name}, where the new name will point.`,
    nodes: [target],
    deadline: '3m',
    ...(breaks && { writes: 'paused' }),
    do: async ({ endpoint }) => {
      // First, so that nothing that is meant for that host is sent to its address again.
      if (isKept) await endpoint.freeEndpointMachine('lost');
      return endpoint.moveEndpoint({ to: target.id, orElsewhere: true });
    },
  });
  if (isConversion(given) && !isKept) {
    forwardStep('free-machine', {
      title: 'Destroy the endpoint’s old machine.',
      deadline: '15m',
      do: ({ endpoint }) => endpoint.freeEndpointMachine(),
      // A failover must not wait for it. A machine that is left goes with the cluster.
      skippable: 'by-watcher',
    });
  }
  if (isConversion(given) && cluster.restricted === true) {
    forwardStep('restrict-access', {
      title: 'Remove that machine from the nodes’ firewalls.',
      nodes: cluster.nodes,
      deadline: '5m',
      do: ({ machines }) => machines.enforceAllowlist(),
      skippable: true,
    });
  }
};

const prepare = (given: RunbookGiven<Input>, place: AddressPlace | undefined): void => {
  const { cluster, step } = given;
  const { nodes, endpointOnNodes: before, restricted } = cluster;
  const onNodes = place === undefined ? wantedOf(given) : withAddressOn(wantedOf(given), place);
  step('choose-endpoint', {
    title: 'Record the endpoint’s new location.',
    deadline: '1m',
    do: ({ record }) => record({ type: 'EndpointChosen', onNodes }),
    undo: {
      title: 'Record that the endpoint stays as it is, and restore its leases.',
      do: async ({ record, endpoint, machines }) => {
        await record({ type: 'EndpointChosen', ...(before && { onNodes: before }) });
        if (restricted === true) await machines.enforceAllowlist();
        return endpoint.routeEndpoint();
      },
    },
  });
  if (changesAddress(given)) checkAddress(given, nodes, String(onNodes.address));
  if (onNodes.isFromCloud === true && onNodes.address === undefined) {
    const undo: StepUndo = { title: 'Release the floating address.', do: ({ machines }) => machines.releaseAddress() };
    // The plan of an earlier release keeps the address.
    const planned = given.plan?.steps.find(({ name }) => name === 'reserve-address')?.undo;
    step('reserve-address', {
      title: 'Reserve a floating address for clients.',
      deadline: '1h',
      isChained: false,
      do: ({ machines }) => machines.reserveAddress(),
      ...(planned !== undefined && 'none' in planned ? { noUndo: planned.none } : { undo }),
    });
  }
  step('prepare-nodes', {
    title: 'Prepare every node to hold the endpoint and to grant leases.',
    nodes,
    deadline: '20m',
    do: async ({ endpoint, machines }) => {
      await endpoint.installEndpoint();
      return restricted === true ? machines.enforceAllowlist() : undefined;
    },
    noUndo: 'The software stays installed.',
  });
  certifyForEndpoint(given);
  if (!isConversion(given) || !nodes.some(({ role }) => role === 'replica')) return;
  step('move-leases', {
    title: 'Make a replica the lease grantor, so that the primary no longer needs the endpoint’s machine.',
    nodes,
    deadline: '1m',
    do: ({ endpoint }) => endpoint.moveLeases({}),
    // The machine may become the grantor again only while the facts count on none, and under a later token.
    undo: { title: 'Run the primary without leases.', do: ({ endpoint }) => endpoint.moveLeases({ awayFrom: nodes.map(({ id }) => id) }) },
  });
};

const warningsOf = (asked: Asked, target: ClusterNode): Warning[] => {
  const { name, endpoint, nodes } = asked.cluster;
  const endpointOnNodes = { ...(wantedOf(asked).isFromCloud && { address: 'a new floating address' }), ...wantedOf(asked) };
  const isNew = isConversion(asked) ? !keepsAddress(asked) : changesAddress(asked);
  const hasNewPorts = isConversion(asked) ? endpointOnNodes.address === undefined : asked.cluster.endpointOnNodes?.address === undefined;
  const closed = `The endpoint at ${clientAddressOf(asked.cluster, endpoint ?? {})} is closed${hasNewPorts ? ', and the ports change' : ''}.`;
  const place = placeFor(asked, target);
  const follows = (place ?? addressPlaceOf(asked.cluster)) === 'primary';
  const isBetweenNodes = !isConversion(asked) && target !== holderOf(asked.cluster);
  return [
    ...(breaksConnections(asked, target) ? [whatClientsDo({ ...(isBetweenNodes && asked.cluster), endpointOnNodes })] : []),
    ...(isNew ? [{ danger: `${closed} Give clients the new URLs: ./holdfast clusters connect ${name}` }] : []),
    ...(keepsAddress(asked)
      ? [{ danger: `Leave that host alone until the step await-address, and never let it come back with ${endpoint?.address}. Then: ./holdfast hosts remove` }]
      : []),
    ...(place === 'primary' ? followingWarnings(asked.cluster) : []),
    ...(place === 'replica' && followsPrimary(asked.cluster)
      ? ['The address stops following the primary. Losing a replica can then pause writes, or stop them while Holdfast is down.']
      : []),
    ...(target.role === 'primary' && nodes.length > 1 && !follows
      ? [`${target.name} is the primary: if it is lost, the endpoint has to move during the failover.`]
      : []),
  ];
};
