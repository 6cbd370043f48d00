// What a cluster's Droplets share: VPC, SSH key, tag and firewall.
import { createHash } from 'node:crypto';
import {
  CloudRefused,
  CloudUnavailable,
  INSTALLATION_LABEL,
  type CloudRef,
  type CloudSite,
  type FirewallRules,
  type SiteName,
  type SiteOrder,
} from '@holdfast/domain';
import { poll } from '../cloud/reading.js';
import type { RestRequest } from '../cloud/rest-client.js';
import { messageIn, PATIENCE_MS, type DigitalOceanApi } from './api.js';
import { clusterTag, createTag } from './tags.js';

export interface Named {
  readonly id: string | number;
  readonly name: string;
}

export interface Vpc extends Named {
  readonly region: string;
  readonly default?: boolean;
}

interface Rule {
  readonly protocol: string;
  readonly ports: string;
  readonly sources?: { readonly addresses?: readonly string[]; readonly tags?: readonly string[] };
  readonly destinations?: Rule['sources'];
}

interface Rules {
  readonly tags: readonly string[] | null;
  readonly inbound_rules: readonly Rule[] | null;
  readonly outbound_rules: readonly Rule[] | null;
}

interface Firewall extends Named, Rules {
  readonly status: 'waiting' | 'succeeded' | 'failed';
  readonly pending_changes?: readonly unknown[];
}

/** For resources of which DigitalOcean refuses a second one. */
const ensure = async <T>(api: DigitalOceanApi, path: string, member: string, body: object, find: () => Promise<T | undefined>): Promise<T> => {
  const existing = await find();
  if (existing !== undefined) return existing;
  const request: RestRequest = { method: 'POST', path, body, isRepeatable: true };
  const answer = await api.send(request);
  const rival = [409, 422].includes(answer.status) ? await find() : undefined;
  if (rival !== undefined) return rival;
  if (!/already|duplicate/i.test(messageIn(answer))) api.bodyOf(answer, request);
  return api.awaitNew(member, find);
};

const ensureNamed = <T extends Named>(api: DigitalOceanApi, kind: string, name: string, more: object): Promise<T> =>
  ensure(api, `/v2/${kind}s`, kind, { name, ...more }, async () => (await api.list<T>(`/v2/${kind}s`, `${kind}s`, 'id')).find((each) => each.name === name));

/** By fingerprint, since keys may be listed only ten times a minute. */
const ensureKey = (api: DigitalOceanApi, { name, publicKey }: SiteOrder): Promise<Named> => {
  const [, encoded = ''] = publicKey.trim().split(/\s+/);
  const fingerprint = createHash('md5')
    .update(encoded, 'base64')
    .digest('hex')
    .replaceAll(/..(?!$)/g, '$&:');
  return ensure(api, '/v2/account/keys', 'ssh_key', { name, public_key: publicKey }, () => api.get<Named>(`/v2/account/keys/${fingerprint}`, 'ssh_key'));
};

/** The API answers with `0` for this, but has refused that in requests. */
const ALL_PORTS = '1-65535';

/** Of one rule. */
export const SOURCES_MAX = 1_000;

/** The firewall also filters the VPC, and lets nothing out without a rule. */
const rulesOf = ({ labels, tcpPorts, udpPorts, guarded }: SiteName & FirewallRules): Rules => {
  const [tags, anywhere] = [[clusterTag(labels)], { addresses: ['0.0.0.0/0'] }];
  const open = (protocol: string, ports: readonly number[], sources: Rule['sources'] = anywhere): Rule[] =>
    [...new Set(ports)].map((port) => ({ protocol, ports: String(port), sources }));
  const listed = guarded ? open('tcp', guarded.tcpPorts, { addresses: guarded.sources }) : [];
  const all = ['tcp', 'udp', 'icmp'].map((protocol) => ({ protocol, ports: ALL_PORTS }));
  return {
    tags,
    inbound_rules: [...open('tcp', tcpPorts), ...open('udp', udpPorts), ...listed, ...all.map((rule) => ({ ...rule, sources: { tags } }))],
    outbound_rules: all.map((rule) => ({ ...rule, destinations: anywhere })),
  };
};

const summaryOf = (firewall: Rules): string => {
  const rules = [...(firewall.inbound_rules ?? []), ...(firewall.outbound_rules ?? [])];
  const lines = rules.map(({ protocol, ports, sources, destinations }) => {
    const range = protocol === 'icmp' || ['0', 'all'].includes(ports) ? ALL_PORTS : ports;
    return [protocol, range, sources?.addresses?.toSorted(), sources?.tags, destinations?.addresses].join(' ');
  });
  return [firewall.tags, ...lines.sort()].join('\n');
};

const ensureFirewall = async (api: DigitalOceanApi, order: SiteOrder): Promise<Firewall> => {
  await createTag(api, clusterTag(order.labels));
  return applyRules(api, await ensureNamed<Firewall>(api, 'firewall', order.name, rulesOf(order)), order);
};

export const setFirewall = async (api: DigitalOceanApi, { id }: CloudRef, order: SiteName & FirewallRules): Promise<void> => {
  const { firewall } = await api.call<{ firewall: Firewall }>({ method: 'GET', path: `/v2/firewalls/${id}` });
  await applyRules(api, firewall, order);
};

const applyRules = async (api: DigitalOceanApi, found: Firewall, order: SiteName & FirewallRules): Promise<Firewall> => {
  const [{ name }, rules] = [order, rulesOf(order)];
  const path = `/v2/firewalls/${found.id}`;
  // A PUT resets what it leaves out.
  if (found.status === 'failed' || summaryOf(found) !== summaryOf(rules)) await api.call({ method: 'PUT', path, body: { name, ...rules } });
  else if (!found.pending_changes?.length) return found;
  return poll(api.time, { what: `firewall ${name} to apply`, patienceMs: PATIENCE_MS }, async () => {
    const { firewall } = await api.call<{ firewall: Firewall }>({ method: 'GET', path });
    if (firewall.status === 'failed') throw new CloudUnavailable(`DigitalOcean failed to apply firewall ${name}. Try again.`);
    return firewall.pending_changes?.length ? undefined : firewall;
  });
};

/** One call after the other: after a failure, nothing must be created behind the cleanup's back. */
export const ensureSite = async (api: DigitalOceanApi, order: SiteOrder): Promise<CloudSite> => {
  const { region, labels, debianRelease } = order;
  const image = `debian-${debianRelease}-x64`;
  if ((await api.get(`/v2/images/${image}`, 'image')) === undefined) {
    throw new CloudRefused('cloud-request-refused', `DigitalOcean has no image of Debian ${debianRelease}. Choose another release with HOLDFAST_CLOUD_DEBIAN.`);
  }
  const vpc = await ensureNamed<Vpc>(api, 'vpc', `holdfast-${labels[INSTALLATION_LABEL]}-${region}`, { region });
  const key = await ensureKey(api, order);
  const firewall = await ensureFirewall(api, order);
  return { firewall: { kind: 'firewall', id: String(firewall.id), region }, zones: [], ids: { image, network: String(vpc.id), key: String(key.id) } };
};

/** A default VPC and one with members are refused with 403, like a token without the scope. */
export const removeVpc = async (api: DigitalOceanApi, id: string): Promise<void> => {
  const request: RestRequest = { method: 'DELETE', path: `/v2/vpcs/${id}` };
  const answer = await api.send(request);
  if (answer.status < 400 || answer.status === 404 || /default|member/i.test(messageIn(answer))) return;
  const mustStay = (await api.get<Vpc>(request.path, 'vpc'))?.default || (await api.get<unknown[]>(`${request.path}/members`, 'members'))?.length;
  if (!mustStay) api.bodyOf(answer, request);
};
