// A proposal in words, for the person who decides on it.
import type { Proposal } from '@holdfast/domain';
import { writeDuration } from '@holdfast/domain/grammar';

type Subject = Pick<Proposal, 'kind' | 'clusterName' | 'nodeName' | 'input'>;

/** `{cluster}` and `{node}` are names, and other words in braces are fields of the input. Other kinds are named after their operation. */
const TITLES: ReadonlyMap<string, string> = new Map([
  ['create-user', 'Create user {user} in {cluster}'],
  ['drop-user', 'Drop user {user} in {cluster}'],
  ['reset-user-password', 'Reset the password of user {user} in {cluster}'],
  ['create-database', 'Create database {database} in {cluster}'],
  ['drop-database', 'Drop database {database} in {cluster}'],
  ['add-node', 'Add a node to {cluster}'],
  ['add-extensions', 'Add {extensions} to {cluster}'],
  ['set-priority', 'Set the priority of {node} to {to} in {cluster}'],
  ['set-replication', 'Set the replication of {cluster} to {to}'],
  ['configure-cluster', 'Set {set} in {cluster}'],
  ['restrict-access', 'Change the allowlist of {cluster}'],
  ['deploy-cluster', 'Deploy the {engine} cluster {name}'],
  ['resize-cluster', 'Resize {cluster} to {plan}'],
  ['upgrade-cluster', 'Upgrade {cluster} to version {version}'],
  ['clone-cluster', 'Clone {cluster} as {name}'],
  ['restore-backup', 'Restore {cluster} as {name}'],
  ['restore-in-place', 'Restore {cluster} in place'],
  ['delete-backup', 'Delete backup {backup} of {cluster}'],
  ['create-standby', 'Create the standby {name} of {cluster}'],
  ['switch-site', 'Switch the writes to {cluster}'],
]);

const NAMES_MAX = 3;

export const titleOfProposal = ({ kind, clusterName, nodeName, input }: Subject): string => {
  const values = new Map(Object.entries({ ...input, cluster: clusterName, node: nodeName }).map(([name, value]) => [name, namesIn(value)]));
  const template = TITLES.get(kind);
  if (template?.match(/(?<=\{)\w+/g)?.every((name) => values.get(name))) return template.replaceAll(/\{(\w+)\}/g, (_, name: string) => values.get(name) ?? '');
  if (nodeName !== undefined) return `${inWords(kind)} ${nodeName} in ${clusterName}`;
  return `${inWords(kind)} ${kind.endsWith('-cluster') ? '' : 'of '}${clusterName}`;
};

const namesIn = (value: unknown): string | undefined => {
  if (typeof value !== 'object' || value === null) return typeof value === 'string' ? value : undefined;
  const names = Array.isArray(value) ? value.map(String) : Object.keys(value);
  return names.slice(0, NAMES_MAX).join(', ') + (names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '');
};

const ACRONYMS = /\b(?:acme|ca|cdc|dns|tls|url)\b/g;

/** `create-user` and `allowDataLoss` become `Create user` and `Allow data loss`. */
const inWords = (name: string): string =>
  name
    .replaceAll(/-|(?=[A-Z])/g, ' ')
    .toLowerCase()
    .replaceAll(ACRONYMS, (word) => word.toUpperCase())
    .replace(/^./, (first) => first.toUpperCase());

/** Every field of the input, with one text for each entry of a list or map. The node is in the title. */
export const detailsOfProposal = ({ input, nodeName }: Subject): { label: string; values: string[] }[] =>
  Object.entries(input)
    .filter(([name, value]) => value !== undefined && !(name === 'node' && nodeName !== undefined))
    .map(([name, value]) =>
      name.endsWith('Ms') && typeof value === 'number'
        ? { label: inWords(name.slice(0, -2)), values: [writeDuration(value)] }
        : { label: inWords(name), values: textsOf(value) },
    );

const textsOf = (value: unknown): string[] => {
  if (typeof value === 'boolean') return [value ? 'yes' : 'no'];
  if (typeof value !== 'object' || value === null) return [value === '' ? "''" : String(value)];
  const texts = Array.isArray(value) ? value.flatMap(textsOf) : Object.entries(value).map(([name, each]) => `${name} = ${textsOf(each).join(', ')}`);
  return texts.length === 0 ? ['none'] : texts;
};
