import {
  ALLOWLIST_ENTRIES_MAX, allowlistFaults, openAccessFaults, privateAllowlistFaults, topologyOf, traitsOfProvider, type Caller, type ClusterShape, type Fault,
  type Warning,
} from '@holdfast/domain';
import { findEngine } from '@holdfast/engines/specs';
import { operation, type Allowlist, type Resolved } from '../../lib/operation.js';
import { invalid } from '../../lib/plan-operation.js';
import { dangerIf } from '../../lib/plan-review.js';
import { updateFirewall } from '../shared/cloud-steps.js';

export const ALLOW_LOCKOUT = { type: 'flag', description: 'Apply the list even if it locks out your own address.' } as const;

const INPUT = {
  allow: {
    type: 'networks',
    option: '<address...>',
    description: 'The complete list of IPv4 and IPv6 addresses and ranges, such as 203.0.113.0/24, that may connect. An empty list allows any address.',
    example: '203.0.113.0/24',
  },
  add: { type: 'networks', option: '--add <address>', description: 'Addresses and ranges to add to the current list.' },
  remove: { type: 'networks', option: '--remove <address>', description: 'Entries to remove from the current list.' },
  allowLockout: ALLOW_LOCKOUT,
} as const;

/**
 * Lets only the listed addresses connect to a cluster, or everybody. Clients that stay allowed keep their connections; those of others are ended.
 * The nodes, the endpoint and Holdfast always reach each other. Undone, every machine has the rules that it had.
 */
export const restrictAccess = operation<typeof INPUT, AllowlistOrder>({
  name: 'restrict-access',
  summary: 'Restricts which addresses can connect to a cluster. `allow` replaces the list, `add` and `remove` change it; an empty list allows any address.',
  route: 'PUT /v1/clusters/{cluster}/allowlist',
  permission: 'access.write',
  command: 'access allow <cluster>',
  examples: ['shop 203.0.113.0/24 2001:db8::7 --wait', 'shop 203.0.113.5 --plan-only', 'shop 198.51.100.0/24 --allow-lockout --reason "only the application"'],
  confirm: false,
  sets: 'allowlist',
  duringMigration: 'always',
  input: INPUT,
  expand: (input) => ({ faults: wishFaults(input) }),
  withAllowlist: (input, allowlist) => changeAllowlist(input, allowlist),
  removes: ({ input }) => lossOf(input),
  refuse: ({ cluster, input, caller }) => {
    // Nobody reaches a private cluster from the address at which the API sees them.
    const faults = [...faultsOf(input, cluster.private ? undefined : caller), ...openAccessFaults(findEngine(cluster.engine), cluster, input.allow)];
    faults.push(...privateAllowlistFaults(cluster, input.allow));
    return faults.length === 0 ? undefined : invalid(...(faults as [Fault, ...Fault[]]));
  },
  changes: ({ input: { before = listInWords([]), allow } }) => [{ name: 'allowlist', from: before, to: listInWords(allow) }],
  runbook: ({ cluster, input, step, forwardStep }) => {
    const { allow } = input;
    const isOpen = allow.length === 0;
    const whom = isOpen ? 'any address' : allow.length === 1 ? `only ${allow[0]}` : `only the ${allow.length} listed addresses and ranges`;
    step('restrict', {
      title: `Allow ${whom} to connect, on every machine of the cluster.`,
      nodes: cluster.nodes,
      deadline: '5m',
      do: ({ machines }) => machines.enforceAllowlist(allow),
      undo: { title: 'Restore the previous allowlist.', do: ({ machines }) => machines.enforceAllowlist() },
    });

    // Point of no return: from here on, machines that join or come back get the new list.
    forwardStep('publish', {
      title: 'Record the list, for machines that join or come back later.',
      deadline: '1m',
      do: ({ record }) => record({ type: 'AllowlistChanged', allowlist: allow }),
    });
    updateFirewall({ cluster, forwardStep });
    return {
      nodesTouched: cluster.nodes,
      whenLate: 'undo',
      dataAtRisk: 'Nothing: no server is restarted.',
      warnings: [
        ...lossWarnings(input),
        isOpen ? dangerIf(cluster.restricted === true, IS_OPEN) : 'Open connections from other addresses are closed.',
        ...(isOpen ? [] : [...enforcementOf(cluster), ...poolWarnings(cluster)]),
      ],
      undo: 'Apply the previous list again.',
    };
  },
});

/** Either the whole list, or changes to the present one. All entries are in canonical form. */
export interface AllowlistWish {
  readonly allow?: readonly string[];
  readonly add?: readonly string[];
  readonly remove?: readonly string[];
  readonly allowLockout?: true;
}

export interface AllowlistOrder extends AllowlistWish {
  /** The list from now on. */
  readonly allow: readonly string[];
  /** The entries that go, unless a wider one takes their place. Only the first are named. */
  readonly removed?: { readonly count: number; readonly entries: readonly string[] };
  /** The entries are added to a cluster that had no list. */
  readonly wasOpen?: true;
  /** The present list, in words, if there is one. */
  readonly before?: string;
}

/** A list may have thousands of entries, and a plan is stored in several events. */
const NAMED_MAX = 100;

const wishFaults = ({ allow, add = [], remove = [] }: AllowlistWish): Fault[] => {
  const isEdit = add.length + remove.length > 0;
  if (allow === undefined) return isEdit ? [] : [{ field: 'allow', code: 'required', detail: 'Give the whole list in allow, or entries in add or remove.' }];
  return isEdit ? [{ field: 'allow', code: 'conflicting-values', detail: 'allow is the whole list, and cannot be combined with add or remove.' }] : [];
};

const changeAllowlist = (wish: AllowlistWish, { entries, canonical }: Allowlist): Resolved<AllowlistOrder> => {
  const { add = [], remove = [] } = wish;
  const [listed, leaving] = [new Set(entries), new Set(remove)];
  const allow = wish.allow ?? canonical([...entries.filter((entry) => !leaving.has(entry)), ...add]);
  const unlisted = remove.find((entry) => !listed.has(entry));
  const [fault] = [...wishFaults(wish), ...(unlisted === undefined ? [] : [notListed(unlisted, { entries, canonical })])];
  if (fault !== undefined) return { refusal: invalid(fault) };
  if (wish.allow === undefined && allow.length === 0) return { refusal: invalid(WOULD_OPEN) };
  const staying = new Set(allow);
  const gone = canonical([...allow, ...entries]).filter((entry) => !staying.has(entry));
  return {
    input: {
      ...wish,
      allow,
      ...(entries.length > 0 && { before: listInWords(entries) }),
      ...(gone.length > 0 && { removed: { count: gone.length, entries: gone.slice(0, NAMED_MAX) } }),
      ...(wish.allow === undefined && entries.length === 0 && { wasOpen: true }),
    },
  };
};

const WOULD_OPEN: Fault = {
  field: 'remove',
  code: 'means-everybody',
  detail: 'The allowlist would be empty, which lets everybody connect. If that is meant, run ./holdfast access open CLUSTER.',
};

const notListed = (network: string, { entries, canonical }: Allowlist): Fault => {
  const range = entries.find((entry) => entry.includes('/') && canonical([entry, network]).join() === entry);
  const detail =
    range === undefined
      ? `${network} is not on the allowlist. See ./holdfast access list CLUSTER.`
      : `${network} is part of ${range}, and not an entry of its own. Remove that range, and add the parts that stay.`;
  return { field: 'remove', code: 'not-listed', detail };
};

/** The sentence that names who loses access. */
const lossOf = ({ removed, wasOpen }: AllowlistOrder): string | undefined => {
  if (wasOpen === true) return 'Until now, every address could connect. From now on, only the added ones can.';
  if (removed === undefined) return undefined;
  const more = removed.count - removed.entries.length;
  return `Removed from the allowlist: ${removed.entries.join(', ')}${more > 0 ? ` and ${more} more` : ''}.`;
};

/** Entries that the request removes by name are no surprise, and nobody loses access when the list is emptied. */
const lossWarnings = (input: AllowlistOrder): Warning[] =>
  [lossOf(input) ?? []].flat().map((loss) => dangerIf(input.allow.length > 0 && input.remove === undefined, loss));

const IS_OPEN = 'The cluster is open: anyone with network access can try to log in.';
const LISTED_MAX = 10;

const listInWords = (entries: readonly string[]): string =>
  entries.length > LISTED_MAX ? `${entries.length} addresses and ranges` : entries.join(', ') || 'any address';

/** A change is judged by what it changes: a caller who cannot connect anyway is not locked out by it, and entries that stay are not checked again. */
const faultsOf = (input: AllowlistOrder, caller: Caller | undefined): Fault[] => {
  const { allow, add = [], remove = [], wasOpen } = input;
  if (add.length + remove.length === 0) return allowlistFaults(allow, input, caller);
  if (allow.length > ALLOWLIST_ENTRIES_MAX) {
    return [{ field: 'add', code: 'too-big', detail: `An allowlist has at most ${ALLOWLIST_ENTRIES_MAX} entries. Merge adjacent ones into larger ranges.` }];
  }
  const couldConnect = wasOpen === true || caller?.isIn(remove) === true;
  const lockout = allowlistFaults(allow, input, couldConnect ? caller : undefined).filter(({ code }) => code === 'locks-you-out');
  return [...allowlistFaults(add, input, undefined), ...lockout];
};

const poolWarnings = ({ provider, pool }: ClusterShape): string[] =>
  pool !== undefined && traitsOfProvider(provider).isOnLoopback
    ? ['The pooled address enforces it, too: if one of its clients is no longer allowed, all are disconnected once. The other two addresses admit 127.0.0.1, from where the pool connects.']
    : [];

/** Warns about the limits of an allowlist on providers without a firewall. */
export const enforcementOf = ({ provider, engine, mode }: Pick<ClusterShape, 'provider' | 'engine' | 'mode'>): string[] => {
  if (!traitsOfProvider(provider).isOnLoopback) return [];
  const why = 'the nodes listen on addresses that only programs on this host can reach, and the list does not apply to those programs';
  if (topologyOf({ engine, mode }).hasEndpoint) return [`The list is enforced at the read-write and read-only addresses only: ${why}.`];
  return [`The list is recorded and not enforced here: clients of a ${mode} cluster connect to its nodes, and ${why}.`];
};
