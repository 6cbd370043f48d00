// The wizard's account, region, size and price on a cloud.
import { NativeSelect, SimpleGrid, Skeleton, Stack, Text, TextInput } from '@mantine/core';
import type { ReactNode } from 'react';
import { faultOf, type Schemas } from '../api/client.js';
import { CostItems, hourly, monthly } from '../clouds/cost.js';
import { NoAccount } from '../clouds/no-account.js';
import { hasSeparateDisks, showRegion, useAccounts, useOffer, useRegions } from '../clouds/offers.js';
import { SizePicker } from '../clouds/size-picker.js';
import { Loaded, Problem, useUrlState, type UrlState } from '../parts/page.js';

type Provider = Schemas['ProviderList']['items'][number];
type Accounts = readonly Schemas['CloudAccount'][];
type Choice = Pick<Schemas['DeployClusterBody'], 'account' | 'region' | 'size' | 'disk'>;

interface ChoiceProps {
  readonly input: Choice & { readonly provider: string };
  readonly error: unknown;
}

/** What a link names is never replaced by something else that costs money: if it cannot be had, the plan is refused. */
export const cloudChoiceOf = (choices: UrlState, { id, regions }: Provider, accounts: Accounts): Choice => ({
  account: choices['account'] ?? accounts.find(({ provider }) => provider === id)?.name,
  region: choices['region'] ?? regions[0],
  size: choices['size'],
  disk: choices['disk']?.trim() || undefined,
});

export const CloudChoice = (props: ChoiceProps): ReactNode => (
  <Loaded query={useAccounts()}>
    {({ items }) => {
      const accounts = items.filter(({ provider }) => provider === props.input.provider);
      return accounts.length === 0 ? <NoAccount /> : <Order key={props.input.provider} {...props} accounts={accounts} />;
    }}
  </Loaded>
);

const Order = ({ input, error, accounts }: ChoiceProps & { accounts: Accounts }): ReactNode => {
  const [, change] = useUrlState();
  const accountId = accounts.find(({ name }) => name === input.account)?.id;
  const regions = useRegions(accountId);
  const offer = useOffer(accountId, regions.data?.items.find(({ id }) => id === input.region)?.id);
  const select = (name: 'account' | 'region', label: string, options: readonly { value: string; label: string }[] = []): ReactNode => (
    <NativeSelect
      label={label}
      data={options.some(({ value }) => value === input[name]) ? options : [input[name] ?? '', ...options]}
      value={input[name]}
      error={faultOf(error, name)}
      onChange={({ target }) => change({ [name]: target.value })}
    />
  );
  const accountOptions = accounts.map(({ name }) => ({ value: name, label: name }));
  const regionOptions = regions.data?.items.map((region) => ({ value: region.id, label: showRegion(region) }));
  return (
    <>
      <SimpleGrid cols={{ base: 1, xs: 2 }}>
        {select('account', 'Account', accountOptions)}
        {select('region', 'Region', regionOptions)}
      </SimpleGrid>
      <Problem error={regions.error} retry={() => void regions.refetch()} />
      {offer.isEnabled && (
        <SizePicker
          offer={offer}
          rows={6}
          value={input.size}
          fallback="The cheapest suitable size"
          error={faultOf(error, 'size')}
          change={(size) => change({ size })}
        />
      )}
      {(hasSeparateDisks(offer.data) || input.disk !== undefined) && (
        <TextInput
          label="Disk size"
          description="For each node, such as 200GB or 1TB."
          placeholder="10GB"
          defaultValue={input.disk}
          error={faultOf(error, 'disk')}
          onChange={({ target }) => change({ disk: target.value })}
        />
      )}
    </>
  );
};

/** The plan's own cost, so that the two cannot differ. */
export const CloudPrice = ({ cost, isRefused }: { cost: Schemas['Cost'] | undefined; isRefused: boolean }): ReactNode => {
  if (isRefused) return <Text c="dimmed">There is no price until this can be deployed.</Text>;
  if (cost === undefined) return <Skeleton height={190} role="status" aria-label="Calculating the price" aria-busy />;
  const { total, currency } = cost;
  return (
    <Stack gap={6}>
      <div role="status">
        <Text>
          <Text span fz={22} fw={650}>
            {total === undefined ? 'Price unknown' : monthly(total, currency)}
          </Text>
          {total && ' a month'}
        </Text>
        <Text size="xs" c="dimmed">
          {total === undefined ? 'Items without a price are still billed.' : `${hourly(total, currency)} an hour, billed by the cloud.`}
        </Text>
      </div>
      <CostItems cost={cost} />
    </Stack>
  );
};
