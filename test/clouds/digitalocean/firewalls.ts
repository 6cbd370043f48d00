import { randomUUID } from 'node:crypto';
import { filterOf } from '../server/filter.js';
import type { SourceRule } from '../server/types.js';
import { found, pageOf, Refusal, requireScopes, unprocessable, type Asked, type Droplet, type Firewall, type Routes, type Rule, type Team } from './team.js';

const APPLY_MS = 1_500;
const RULES_MAX = 50;
const TAGS_MAX = 5;
const SOURCES_MAX = 1_000;

const covers = ({ tags, droplet_ids }: Firewall, droplet: Droplet): boolean => droplet_ids.includes(droplet.id) || tags.some((tag) => droplet.tags.has(tag));

const portsOf = ({ ports }: Rule): number[] => {
  const [first = 0, last = first] = (ports === '0' ? '1-65535' : ports).split('-').map(Number);
  return Array.from({ length: last - first + 1 }, (_, index) => first + index);
};

/** Test machines filter only what comes from outside. Rules that would cut them off in other ways are reported. */
export const applyFirewalls = async (team: Team, droplet: Droplet): Promise<void> => {
  const firewalls = [...team.firewalls.values()].filter((firewall) => covers(firewall, droplet));
  if (firewalls.length === 0 || !team.droplets.has(String(droplet.id))) return;
  const rulesOf = (protocol: string): SourceRule[] => {
    const rules = firewalls.flatMap((each) => [...each.inbound_rules, ...each.outbound_rules]).filter((rule) => rule.protocol === protocol);
    const wide = rules.filter(({ ports }) => ['0', '1-65535'].includes(ports));
    const { violation } = team.context;
    if (!wide.some(({ destinations }) => destinations?.addresses?.includes('0.0.0.0/0'))) violation(`${droplet.name} cannot send ${protocol}.`);
    if (!wide.some(({ sources }) => sources?.tags?.some((tag) => droplet.tags.has(tag)))) violation(`${droplet.name} gets no ${protocol} from its peers.`);
    return rules.flatMap((rule) => (rule.sources?.addresses ? [{ ports: portsOf(rule), sources: rule.sources.addresses }] : []));
  };
  await droplet.machine?.setFirewall(filterOf(rulesOf));
};

const view = (firewall: Firewall): object => ({ ...firewall, status: firewall.pending_changes.length > 0 ? 'waiting' : 'succeeded' });

/** Whatever the request leaves out is reset. */
const store = (asked: Asked<Partial<Firewall>>, id: string): object => {
  const { team, body } = asked;
  const firewall: Firewall = { name: '', tags: [], droplet_ids: [], inbound_rules: [], outbound_rules: [], ...body, id, pending_changes: [] };
  const rules = [...firewall.inbound_rules, ...firewall.outbound_rules];
  if (rules.length === 0 || rules.length > RULES_MAX) throw unprocessable(`A firewall has 1 to ${RULES_MAX} rules.`);
  if (rules.some(({ ports }) => !/^[1-9]\d*(?:-\d+)?$/.test(ports))) throw unprocessable('invalid port range');
  if (rules.some(({ sources }) => (sources?.addresses?.length ?? 0) > SOURCES_MAX)) throw unprocessable('too many sources');
  // The API has refused 0, but answers with it.
  for (const rule of rules) if (rule.ports === '1-65535') Object.assign(rule, { ports: '0' });
  if (firewall.tags.length > TAGS_MAX) throw unprocessable('too many tags');
  for (const tag of [...firewall.tags, ...rules.flatMap((rule) => (rule.sources ?? rule.destinations)?.tags ?? [])]) {
    requireScopes(asked, 'tag:read', 'tag:create');
    if (!team.tags.has(tag) || !team.visible(tag)) throw unprocessable(`tag ${tag} does not exist`);
  }
  if ([...team.firewalls.values()].some((other) => other.name === firewall.name && other.id !== id)) throw new Refusal(409, 'conflict', 'duplicate name');
  team.firewalls.set(id, team.firewalls.has(id) ? firewall : team.created(firewall));
  const droplets = [...team.droplets.values()].filter((droplet) => covers(firewall, droplet));
  firewall.pending_changes = droplets.map((droplet) => ({ droplet_id: droplet.id, removing: false, status: 'waiting' }));
  team.later(APPLY_MS, async () => {
    await Promise.all(droplets.map((droplet) => applyFirewalls(team, droplet)));
    firewall.pending_changes = [];
  });
  return { firewall: view(firewall) };
};

export const FIREWALL_ROUTES: Routes = {
  'GET /v2/firewalls': (asked) => pageOf(asked, 'firewalls', asked.team.allVisible(asked.team.firewalls).map(view)),
  'POST /v2/firewalls': (asked) => [202, store(asked, randomUUID())],
  'GET /v2/firewalls/{firewall_id}': ({ team, id }) => [200, { firewall: view(found(team.firewalls.get(id))) }],
  'PUT /v2/firewalls/{firewall_id}': (asked) => [200, store(asked, found(asked.team.firewalls.get(asked.id)).id)],
  'DELETE /v2/firewalls/{firewall_id}': ({ team, id }) => {
    team.firewalls.delete(found(team.firewalls.get(id)).id);
    return [204];
  },
};
