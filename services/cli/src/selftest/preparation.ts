// What is settled before the self-test creates anything.
import { DEPLOYMENT, hasManagedFailover, traitsOfProvider } from '@holdfast/domain';
import { cleanName } from '@holdfast/domain/grammar';
import type { HoldfastApi, PlanAnswer } from '../client/holdfast-api.js';
import { costLines } from '../output/render-cost.js';
import { CliFailure, EXIT } from '../problem.js';
import { newName } from './clean-up.js';

export interface Choices {
  readonly provider: string;
  readonly account?: string;
  readonly region?: string;
  readonly size?: string;
  readonly plan?: string;
  readonly address?: string;
  readonly engine?: string;
  readonly version?: string;
}

export interface Planned extends Pick<PlanAnswer, 'plan'> {
  readonly deployment: Choices & { readonly name: string; readonly engine: string; readonly version: string; readonly planHash: string };
}

export const refused = (detail: string): CliFailure => new CliFailure(EXIT.refused, { title: 'The self-test cannot run', code: 'selftest-refused', detail });

/** Somebody who may deploy but not delete would be left with the bill. */
export const requireRightToCleanUp = async (api: HoldfastApi): Promise<void> => {
  const { permissions } = await api.GET('/v1/session');
  const lacking = ['cluster.delete', 'backup.destroy'].filter((needed) => !permissions.includes(needed));
  if (lacking.length > 0) throw refused(`The self-test could not delete its cluster: you lack ${lacking.join(' and ')}. Run it as an owner.`);
  const { enabled } = await api.GET('/v1/four-eyes');
  if (enabled) throw refused('This project requires four eyes, so the self-test could not delete its cluster. Use another one: --project');
};

export const planTest = async (api: HoldfastApi, { provider, account, region, size, plan, address, ...wanted }: Choices): Promise<Planned> => {
  const engines = (await api.GET('/v1/catalogue/engines')).items.filter(({ deployable }) => deployable);
  const engine = engines.find(({ id }) => id === cleanName(wanted.engine ?? id));
  if (engine === undefined) throw refused(`Engine ${wanted.engine} cannot be deployed. Choose one of: ${engines.map(({ id }) => id).join(', ')}.`);
  if (!hasManagedFailover({ engine: engine.id, mode: 'primary-replica' })) {
    throw refused(`The self-test switches and fails over a primary, and ${engine.title} has none. Omit --engine: the provider is tested all the same.`);
  }
  const available = engine.available[provider] ?? [];
  const version = wanted.version ?? (available.includes(engine.defaultVersion) ? undefined : available[0]) ?? engine.defaultVersion;
  const input = {
    ...{ name: newName(), engine: engine.id, version, nodes: 2, noBackups: true, provider, account, region, size, plan, address },
    // Otherwise the endpoint would take the third host.
    ...(traitsOfProvider(provider).hasHosts && { endpoint: 'nodes' }),
  };
  const answer = await api.send<PlanAnswer>('POST', '/v1/plans', { operation: DEPLOYMENT, input });
  if (answer.whyNotNow !== undefined) throw refused(answer.whyNotNow);
  return { plan: answer.plan, deployment: { ...input, planHash: answer.planHash } };
};

export const announcementOf = ({ plan, deployment: { name, engine, version, provider } }: Planned): string[] => [
  `The self-test deploys ${name} (${engine} ${version}, 2 nodes) on ${provider}, and deletes it with its backups at the end.`,
  'It briefly needs two more machines, one after the other: for an added node, and for a restored copy.',
  ...(plan.hosts === undefined ? [] : [`It starts on the hosts ${plan.hosts.map(({ hostId }) => hostId).join(', ')}.`]),
  ...costLines(plan),
  plan.cost === undefined ? 'It orders nothing that costs money.' : 'With those machines, expect up to twice this hourly price for each hour begun.',
];
