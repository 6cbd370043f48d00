import { CLOUD_PROVIDER_IDS, type CloudProviderId } from '@holdfast/domain/grammar';
import { Option, type Command } from 'commander';
import type { components } from '@holdfast/client';
import { HoldfastApi } from '../client/holdfast-api.js';
import { confirmName, type CliContext } from '../context.js';
import { addLeaf, reasonOption, type Leaf, type Running } from '../leaf.js';
import { escapeLine, showTime } from '../output/format.js';
import { cloudApi } from './cloud-api.js';
import { credentialOptions, readCredentials, type CredentialOptions } from './read-credentials.js';

type Schemas = components['schemas'];

const timeOf = (context: CliContext, at: string | undefined): string | undefined => at && showTime(at, context.atTerminal);

const accountOf = (api: HoldfastApi, account: string): Promise<Schemas['CloudAccountDetail']> =>
  api.GET('/v1/cloud-accounts/{account}', { params: { path: { account } } });

const resourcesOf = (api: HoldfastApi, account: string): Promise<Schemas['CloudResourceList']> =>
  api.GET('/v1/cloud-accounts/{account}/resources', { params: { path: { account } } });

const add: Leaf<CredentialOptions & { provider: CloudProviderId; reason?: string }> = {
  usage: 'add <name>',
  summary: 'Check a cloud’s credentials, and store them for the project',
  examples: ['./holdfast accounts add main --provider hetzner', './holdfast accounts add amazon --provider aws --credentials-file holdfast_accessKeys.csv'],
  options: [new Option('--provider <provider>', 'the cloud').choices(CLOUD_PROVIDER_IDS).makeOptionMandatory(), ...credentialOptions(), reasonOption()],
  run: async (context, [name = ''], { provider, reason, ...options }) => {
    const api = cloudApi(context);
    const credentials = await readCredentials(context, provider, options);
    const added = await api.POST('/v1/cloud-accounts', { body: { name, provider, credentials, reason } });
    context.document(added);
    context.print(`Cloud account ${added.name} is added to project ${added.project}.\nIts regions: ./holdfast catalogue regions --account ${added.name}\n`);
  },
};

const list: Leaf<object> = {
  usage: 'list',
  summary: 'List the project’s cloud accounts',
  examples: ['./holdfast accounts list', './holdfast accounts list --json'],
  run: async (context) => {
    const page = await new HoldfastApi(context).GET('/v1/cloud-accounts');
    context.rows(
      page.items,
      [
        { header: 'name', cell: (row) => row.name },
        { header: 'provider', cell: (row) => row.provider },
        { header: 'added', cell: (row) => timeOf(context, row.createdAt) },
        { header: 'rotated', cell: (row) => timeOf(context, row.rotatedAt) },
      ],
      page,
      'There is no cloud account. Add one: ./holdfast accounts add NAME --provider hetzner',
    );
  },
};

const show: Leaf<object> = {
  usage: 'show <account>',
  summary: 'Show a cloud account and the clusters that use it',
  examples: ['./holdfast accounts show main'],
  run: async (context, [name = '']) => {
    const account = await accountOf(new HoldfastApi(context), name);
    const lines = [
      `Account   ${account.name}`,
      `Provider  ${account.provider}`,
      `Project   ${account.project}`,
      `Added     ${timeOf(context, account.createdAt)}`,
      `Rotated   ${timeOf(context, account.rotatedAt) ?? 'never'}`,
      `Clusters  ${account.clusters.map((cluster) => cluster.name).join(', ') || 'none'}`,
    ];
    context.document(account);
    context.print(lines.map((line) => `${escapeLine(line)}\n`).join(''));
  },
};

const rotate: Leaf<CredentialOptions & { reason?: string }> = {
  usage: 'rotate <account>',
  summary: 'Replace a cloud account’s credentials',
  examples: ['./holdfast accounts rotate main', './holdfast accounts rotate amazon --credentials-file ~/.aws/credentials --profile holdfast'],
  options: [...credentialOptions(), reasonOption()],
  run: async (context, [account = ''], { reason, ...options }) => {
    const api = cloudApi(context);
    const credentials = await readCredentials(context, (await accountOf(api, account)).provider, options);
    const rotated = await api.POST('/v1/cloud-accounts/{account}/rotate', { params: { path: { account } }, body: { credentials, reason } });
    context.document(rotated);
    context.print(`Cloud account ${rotated.name} uses the new credentials. Now revoke the old ones in the cloud’s console.\n`);
  },
};

const remove: Leaf<{ reason?: string }> = {
  usage: 'remove <account>',
  summary: 'Remove an unused cloud account, and destroy its stored credentials',
  examples: ['./holdfast accounts remove main'],
  options: [reasonOption()],
  run: async (context, [account = ''], { reason }) => {
    await new HoldfastApi(context).DELETE('/v1/cloud-accounts/{account}', { params: { path: { account }, query: { reason } } });
    context.document({ removed: account });
    context.print(`Cloud account ${escapeLine(account)} is removed. Nothing was changed at the cloud: revoke its credentials there.\n`);
  },
};

const resources: Leaf<object> = {
  usage: 'resources <account>',
  summary: 'List what a cloud account holds for this installation',
  examples: ['./holdfast accounts resources main'],
  run: async (context, [account = '']) => {
    const page = await resourcesOf(cloudApi(context), account);
    context.rows(
      page.items,
      [
        { header: 'kind', cell: (row) => row.kind },
        { header: 'id', cell: (row) => row.id },
        { header: 'name', cell: (row) => row.name },
        { header: 'region', cell: (row) => row.region },
        { header: 'cluster', cell: (row) => row.cluster?.name },
        { header: 'state', cell: (row) => row.standing, paint: (text, row) => context.paint(row.standing === 'in-use' ? 'green' : 'yellow', text) },
      ],
      page,
      'The account holds nothing for this installation.',
    );
    if (page.items.some(({ standing }) => standing === 'unknown'))
      context.say(`To delete what is unknown: ./holdfast accounts delete-resource ${escapeLine(account)} KIND ID`);
  },
};

const deleteResource: Leaf<{ confirm?: string; reason?: string }> = {
  usage: 'delete-resource <account> <kind> <id>',
  summary: 'Delete a resource that no cluster knows; a server’s data is lost',
  examples: ['./holdfast accounts delete-resource main server 4711'],
  options: [new Option('--confirm <name>', 'the resource’s name, instead of typing it'), reasonOption()],
  run: async (context, [account = '', kind = '', resource = ''], { confirm, reason }) => {
    const api = cloudApi(context);
    const listed = confirm === undefined ? (await resourcesOf(api, account)).items.find((each) => each.kind === kind && each.id === resource) : undefined;
    // The API says why any other cannot be deleted.
    const body = { confirm: listed?.standing === 'unknown' ? await confirmName(context, kind, escapeLine(listed.name), undefined) : (confirm ?? ''), reason };
    await api.DELETE('/v1/cloud-accounts/{account}/resources/{kind}/{resource}', { params: { path: { account, kind, resource } }, body });
    context.document({ deleted: { kind, id: resource } });
    context.print(`The ${kind} ${escapeLine(body.confirm)} is deleted.\n`);
  },
};

export const addAccountCommands = (program: Command, running: Running): void => {
  const noun = program.command('accounts');
  addLeaf(noun, running, add);
  for (const verb of [list, show, rotate, remove, resources, deleteResource]) addLeaf<object>(noun, running, verb);
};
