// What a cloud account can order. The domain is imported late, since the other lists of the catalogue start faster without it.
import { Option } from 'commander';
import { cloudApi } from '../accounts/cloud-api.js';
import type { components } from '@holdfast/client';
import type { CliContext } from '../context.js';
import { escapeLine, showBytes, showTime } from '../output/format.js';

type Filter = <Row>(rows: readonly Row[]) => readonly Row[];
type Size = components['schemas']['CloudOffer']['sizes'][number];

export const accountOption = (): Option => new Option('--account <account>', 'the cloud account to ask');

export const printCloudRegions = async (context: CliContext, account: string, filter: Filter): Promise<void> => {
  const api = cloudApi(context);
  const { items: all, fetchedAt } = await api.GET('/v1/cloud-accounts/{account}/regions', { params: { path: { account } } });
  const items = filter(all);
  context.rows(
    items,
    [
      { header: 'region', cell: (row) => row.id },
      { header: 'title', cell: (row) => row.title },
      { header: 'network', cell: (row) => row.network },
    ],
    { items, fetchedAt },
  );
  if (context.options.json === true) return;
  context.say(`As of ${showTime(fetchedAt, context.atTerminal)}. Prices: ./holdfast catalogue sizes --account ${escapeLine(account)} --region REGION`);
};

const monthlyOf = ({ price }: Size): number => price?.perMonthMicros ?? Number.MAX_SAFE_INTEGER;

/** The cheapest first. */
export const printCloudSizes = async (context: CliContext, path: { readonly account: string; readonly region: string }, filter: Filter): Promise<void> => {
  const { showMoney, showPrice } = await import('@holdfast/domain');
  const api = cloudApi(context);
  const { sizes, ...offer } = await api.GET('/v1/cloud-accounts/{account}/regions/{region}', { params: { path } });
  const { currency } = offer;
  const items = filter(sizes).toSorted((one, other) => monthlyOf(one) - monthlyOf(other) || one.memoryBytes - other.memoryBytes);
  const bytes = (count: number | undefined): string | number | undefined => (context.atTerminal && count !== undefined ? showBytes(count) : count);
  context.rows(
    items,
    [
      { header: 'size', cell: (row) => row.id },
      { header: 'cpus', cell: (row) => row.cpuCount },
      { header: 'memory', cell: (row) => bytes(row.memoryBytes) },
      { header: 'disk', cell: (row) => bytes(row.diskBytes) },
      { header: 'per hour', cell: ({ price }) => (price === undefined ? 'unknown' : showMoney(price.perHourMicros, currency, 4)) },
      { header: 'per month', cell: ({ price }) => (price === undefined ? 'unknown' : showMoney(price.perMonthMicros, currency)) },
      { header: 'available', cell: (row) => (row.isAvailable ? 'yes' : 'no') },
    ],
    { items, ...offer },
  );
  if (context.options.json === true) return;
  const notes = [
    `Each node’s public address: ${showPrice(offer.publicAddressPrice, currency)}.`,
    `A cluster’s floating address: ${showPrice(offer.floatingAddressPrice, currency)}.`,
    ...(sizes.some(({ diskBytes }) => diskBytes === undefined) ? [`Each GiB of disk: ${showPrice(offer.diskPricePerGib, currency)}.`] : []),
    `Prices are without tax, as of ${showTime(offer.fetchedAt, context.atTerminal)}.`,
  ];
  for (const note of notes) context.say(escapeLine(note));
};
