import { InvalidArgumentError, Option } from 'commander';
import { HoldfastApi } from '../client/holdfast-api.js';
import { reasonOption, type Leaf } from '../leaf.js';
import { malformed } from '../problem.js';

type Labels = Readonly<Record<string, string>>;

export const addLabel = (text: string, before: Labels = {}): Labels => {
  const [, name, value] = /^([^=]+)=(.+)$/.exec(text) ?? [];
  if (name === undefined || value === undefined) throw new InvalidArgumentError('Expected NAME=VALUE, such as disk=nvme.');
  return { ...before, [name]: value };
};

export const zoneOption = (): Option => new Option('--zone <zone>', 'the rack, room or site; the nodes of a cluster are spread over zones');
export const labelOption = (): Option => new Option('--label <name=value>', 'a label that deployments can ask for; repeatable').argParser(addLabel);

export const showLabels = (labels: Labels = {}): string =>
  Object.entries(labels)
    .map((pair) => pair.join('='))
    .sort()
    .join(',');

interface SetOptions {
  readonly zone?: string;
  readonly unsetZone?: true;
  readonly label?: Labels;
  readonly unsetLabel?: readonly string[];
  readonly reason?: string;
}

export const setHost: Leaf<SetOptions> = {
  usage: 'set <host>',
  summary: 'Change the zone or the labels of a server; no node moves',
  examples: ['./holdfast hosts set 203.0.113.5-22 --zone rack-2 --label disk=nvme', './holdfast hosts set 203.0.113.5-22 --unset-label disk'],
  options: [
    zoneOption(),
    new Option('--unset-zone', 'remove the zone').conflicts('zone'),
    labelOption(),
    new Option('--unset-label <name>', 'remove a label; repeatable').argParser((name, before: readonly string[] = []) => [...before, name]),
    reasonOption(),
  ],
  run: async (context, [host = ''], { zone, unsetZone, label, unsetLabel, reason }) => {
    if ((zone ?? unsetZone ?? label ?? unsetLabel) === undefined) {
      throw malformed('Give --zone, --unset-zone, --label or --unset-label.');
    }
    const api = new HoldfastApi(context);
    const labels = { ...Object.fromEntries((unsetLabel ?? []).map((name) => [name, null])), ...label };
    const body = { zone: unsetZone === true ? null : zone, labels, reason };
    const changed = await api.PUT('/v1/hosts/{host}/settings', { params: { path: { host } }, body });
    context.document(changed);
    context.print(`${changed.id}: zone ${changed.zone ?? 'none'}, labels ${showLabels(changed.labels) || 'none'}.\n`);
  },
};
