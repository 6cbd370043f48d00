// A project's cloud accounts, and what they can order. The API caches the clouds' answers.
import type { UseQueryResult } from '@tanstack/react-query';
import { answer, api, type Schemas } from '../api/client.js';
import { useLive } from '../api/live.js';

export type Offer = Schemas['CloudOffer'];

export const useAccounts = (enabled = true): UseQueryResult<Schemas['CloudAccountList']> =>
  useLive({ key: ['cloud-accounts'], load: () => answer(api.GET('/v1/cloud-accounts')), follows: ({ stream }) => stream.startsWith('accounts-'), enabled });

export const useRegions = (account = ''): UseQueryResult<Schemas['CloudRegionList']> =>
  useLive({
    key: ['cloud-regions', account],
    load: () => answer(api.GET('/v1/cloud-accounts/{account}/regions', { params: { path: { account } } })),
    enabled: account !== '',
    isVolatile: true,
  });

export const useOffer = (account = '', region = ''): UseQueryResult<Offer> =>
  useLive({
    key: ['cloud-offer', account, region],
    load: () => answer(api.GET('/v1/cloud-accounts/{account}/regions/{region}', { params: { path: { account, region } } })),
    enabled: account !== '' && region !== '',
    isVolatile: true,
  });

export const hasSeparateDisks = (offer: Offer | undefined): boolean => offer?.sizes.some(({ diskBytes }) => diskBytes === undefined) === true;

export const showRegion = ({ id, title }: { id: string; title: string }): string => (title.includes(id) ? title : `${title} (${id})`);
