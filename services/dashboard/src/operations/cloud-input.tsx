// The inputs of an operation whose choices come from a cloud.
import type { ReactNode } from 'react';
import { answer, api } from '../api/client.js';
import { useLive } from '../api/live.js';
import { NoAccount } from '../clouds/no-account.js';
import { hasSeparateDisks, showRegion, useAccounts, useOffer, useRegions } from '../clouds/offers.js';
import { SizePicker } from '../clouds/size-picker.js';
import { useClusterQuery } from '../clusters/cluster.js';
import { Loaded, Problem } from '../parts/page.js';
import type { Input, WishCluster } from './declarations.js';
import { Choice, FieldInput, type FieldProps } from './field-input.js';
import { errorAt } from './fields.js';

interface Place {
  readonly provider: string;
  readonly accountId: string | undefined;
  /** The account and the region that the API takes if none is named. */
  readonly usualAccount: string | undefined;
  readonly usualRegion: string | undefined;
  readonly error: unknown;
}

/** Where the operation would order. A row of the fleet does not have its cluster's account, so the cluster is loaded. */
const usePlace = (subject: WishCluster, input: Input): Place => {
  const provider = (input['provider'] as string | undefined) ?? subject.provider;
  const isElsewhere = provider !== subject.provider;
  const { data: cluster, error } = useClusterQuery(subject.id);
  const providers = useLive({ key: ['providers'], load: () => answer(api.GET('/v1/catalogue/providers')), enabled: isElsewhere });
  const accounts = useAccounts().data?.items.filter((account) => account.provider === provider);
  const usual = accounts?.find(({ id }) => accounts.length === 1 || id === cluster?.cloudAccountId);
  const chosen = accounts?.find(({ name }) => name === input['account']) ?? usual;
  const home = cluster?.nodes.find(({ name }) => name === input['replace'])?.cloud?.region ?? cluster?.region;
  return {
    provider,
    // A token may add nodes without being allowed to list the accounts.
    accountId: accounts === undefined && !isElsewhere ? cluster?.cloudAccountId : chosen?.id,
    usualAccount: usual?.name,
    usualRegion: isElsewhere ? providers.data?.items.find(({ id }) => id === provider)?.regions[0] : home,
    error: error ?? providers.error,
  };
};

export const CloudInput = ({ input, ...props }: FieldProps & { cluster: WishCluster; input: Input }): ReactNode => {
  const { field, value, refusal, change } = props;
  const place = usePlace(props.cluster, input);
  const offer = useOffer(place.accountId, (input['region'] as string | undefined) ?? place.usualRegion);
  const error = errorAt(refusal, field);
  switch (field.fromCloud) {
    case 'account':
      return <AccountChoice {...props} place={place} />;
    case 'size':
      if (!offer.isEnabled) return <Problem error={place.error} />;
      return <SizePicker {...{ offer, error, change }} rows={3} value={value as string | undefined} fallback={field.fallback} />;
    case 'disk':
      return (hasSeparateDisks(offer.data) || (value ?? error) !== undefined) && <FieldInput {...props} />;
    default:
      return <RegionChoice {...props} place={place} />;
  }
};

const AccountChoice = ({ place, field, ...props }: FieldProps & { place: Place }): ReactNode => (
  <Loaded query={useAccounts()} lines={1}>
    {({ items }) => {
      const options = items.filter(({ provider }) => provider === place.provider).map(({ name }) => [name, name] as const);
      const declared = { ...field.declared, required: place.usualAccount === undefined };
      return options.length === 0 ? <NoAccount /> : <Choice {...props} field={{ ...field, declared, fallback: place.usualAccount }} options={options} />;
    }}
  </Loaded>
);

const RegionChoice = ({ place: { accountId, usualRegion }, field, ...props }: FieldProps & { place: Place }): ReactNode => {
  const regions = useRegions(accountId);
  if (!regions.isEnabled) return null;
  return (
    <Loaded query={regions} lines={1}>
      {({ items }) => {
        const home = items.find(({ id }) => id === usualRegion);
        const possible = items.filter(({ network }) => field.fromCloud === 'region' || network === home?.network);
        if (possible.length === 1 && home !== undefined) return null;
        return <Choice {...props} field={{ ...field, fallback: usualRegion }} options={possible.map((region) => [region.id, showRegion(region)])} />;
      }}
    </Loaded>
  );
};
