import { fetchTransport, type Transport } from '@holdfast/client';

/**
 * A browser does not say whether a failed request was sent. If the API does not answer another one either, it is away, and the request is not repeated.
 */
export const transport: Transport = async (request) => {
  try {
    return await fetchTransport(request);
  } catch (error) {
    const isAway = await fetch(new URL('/healthz', request.url), { cache: 'no-store', signal: request.signal }).then(
      () => false,
      () => true,
    );
    throw isAway ? Object.assign(error as Error, { notSent: true }) : error;
  }
};
