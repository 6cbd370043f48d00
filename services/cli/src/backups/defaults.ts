import { Option } from 'commander';
import type { components } from '@holdfast/client';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { reasonOption, type Leaf } from '../leaf.js';
import { escapeLine } from '../output/format.js';

type Defaults = components['schemas']['DefaultRepositories'];

interface Whose {
  readonly installation?: true;
}

const installationOption = (): Option => new Option('--installation', 'apply to the whole installation instead of the project');
const pathOf = ({ installation }: Whose): string => `/v1/default-repositories/${installation ? 'installation' : 'project'}`;

export const showDefaults: Leaf<object> = {
  usage: 'defaults',
  summary: 'Show where new clusters are backed up',
  examples: ['./holdfast backups defaults'],
  run: async (context) => {
    const api = new HoldfastApi(context);
    print(context, await api.GET('/v1/default-repositories'));
  },
};

/** @param send puts the repository that the arguments and the `options` describe */
export const setDefault = <Options>(
  options: readonly Option[],
  send: (context: CliContext, path: string, args: readonly string[], given: Options) => Promise<Defaults>,
): Leaf<Options & Whose> => ({
  usage: 'set-default <s3|borg|local> <url>',
  summary: 'Set the default repository for new clusters, or update its credentials',
  examples: [
    'AWS_ACCESS_KEY_ID=… AWS_SECRET_ACCESS_KEY=… ./holdfast backups set-default s3 s3://bucket/holdfast',
    './holdfast backups set-default local /mnt/backups --installation',
  ],
  options: [installationOption(), ...options],
  run: async (context, args, given) => {
    print(context, await send(context, pathOf(given), args, given));
    context.print('Existing clusters are not moved. For one of them: ./holdfast backups use-default CLUSTER\n');
  },
});

export const unsetDefault: Leaf<Whose & { reason?: string }> = {
  usage: 'unset-default',
  summary: 'Unset the default repository; existing clusters keep using it',
  examples: ['./holdfast backups unset-default', './holdfast backups unset-default --installation'],
  options: [installationOption(), reasonOption()],
  run: async (context, _, given) => print(context, await new HoldfastApi(context).send<Defaults>('DELETE', pathOf(given), { reason: given.reason })),
};

const print = (context: CliContext, view: Defaults): void => {
  const placeOf = (place: Defaults['project']): string => (place === undefined ? 'none' : [place.kind, place.url, place.endpoint].filter(Boolean).join(', '));
  const used = Object.entries(view.byProvider).map(([provider, { url }]) => `on ${provider}: ${url}`);
  const without = view.isOn ? 'no backups, since there is no default repository' : 'no backups, since HOLDFAST_DEFAULT_BACKUPS is no';
  const others = used.length > 0 && (view.project ?? view.installation) === undefined ? ['on other providers: no backups'] : [];
  const lines = [
    `Project       ${placeOf(view.project)}`,
    `Installation  ${placeOf(view.installation)}`,
    ...(used.length === 0 ? [without] : [...used, ...others]).map((line, at) => `${at === 0 ? 'New clusters' : '            '}  ${line}`),
  ];
  context.document(view);
  context.print(lines.map((line) => `${escapeLine(line)}\n`).join(''));
};
