// One installation at several addresses, any of which leads to the same API.
import { TimeLimit } from './time.js';
import type { Transport } from './transport.js';

const PROBE_MS = 3_000;
/** An address that has been unused for longer may have been lost meanwhile. */
const TRUSTED_MS = 5_000;

/** Splits a list of URLs. A comma elsewhere belongs to a path. */
export const addressesIn = (url: string): string[] => url.split(/\s*,\s*(?=https?:\/\/)/i).map((address) => address.replace(/\/$/, ''));

/**
 * Returns a transport that sends what is meant for the first address to one that answers. It never repeats a request that may have been sent:
 * retries.ts decides that.
 */
export const amongAddresses = (addresses: readonly string[], transport: Transport): Transport => {
  let trusted: { readonly address: string; readonly untilMs: number } | undefined;
  const send: Transport = async (request) => {
    const known = trusted !== undefined && performance.now() < trusted.untilMs ? trusted.address : undefined;
    const address = known ?? (await firstToAnswer(addresses, transport, request.signal));
    try {
      const response = await transport({ ...request, url: `${address}${request.url.slice(addresses[0]?.length)}` });
      trusted = response.status < 502 ? { address, untilMs: performance.now() + TRUSTED_MS } : undefined;
      return response;
    } catch (error) {
      trusted = undefined;
      if (known === undefined || (Object(error) as { notSent?: boolean }).notSent !== true) throw error;
      return send(request);
    }
  };
  return addresses.length === 1 ? transport : send;
};

/** Asks all at once, without a token, so that a silent server delays nothing. If none reaches the API, returns one that can say why. */
const firstToAnswer = async (addresses: readonly string[], transport: Transport, signal: AbortSignal): Promise<string> => {
  const limit = new TimeLimit(signal);
  limit.start(PROBE_MS);
  let answering: string | undefined;
  const probe = async (address: string): Promise<string> => {
    const { status } = await transport({ method: 'GET', url: `${address}/healthz`, headers: {}, body: undefined, signal: limit.signal });
    answering ??= address;
    if (status !== 200) throw new Error(`HTTP ${status}`);
    return address;
  };
  try {
    return await Promise.any(addresses.map(probe));
  } catch (failure) {
    if (answering !== undefined) return answering;
    const reasons = ((failure as AggregateError).errors as Error[]).map(({ message }) => (/abort/i.test(message) ? 'no answer' : message));
    throw Object.assign(new Error([...new Set(reasons)].join('; '), { cause: failure }), { notSent: true });
  } finally {
    limit.close();
  }
};
