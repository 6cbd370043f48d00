import { createHmac } from 'node:crypto';
import type { LookupAddress } from 'node:dns';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { connect, isIP, type LookupFunction, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { channelReference, NotificationRefused, type Notification, type Notifier, type Secrets } from '@holdfast/domain';
import ipaddr from 'ipaddr.js';
import { createTransport } from 'nodemailer';
import pLimit from 'p-limit';
import { webhookKeyOf, type NotificationSettings } from '../configuration/index.js';
import { inNetworks, within } from '../networks/index.js';

export const TIMEOUT_MS = 10_000;
/** Several times what a mail server sends for one message, with its certificates. */
const ANSWERS_BYTES_MAX = 32 * 1024;
/** Statuses of HTTP below 500 that say nothing against a message. */
const TRY_LATER = [408, 425, 429];

/** The channels of the environment. Whoever sets it may reach any address. */
export const notifiersFor = ({ webhook, mail, reports }: NotificationSettings): Notifier[] => [
  ...(webhook ? [{ channel: 'webhook', reports, send: (message: Notification) => post(new URL(webhook.url), webhook.key, message) }] : []),
  ...(mail ? [{ channel: 'mail', reports, send: (message: Notification) => sendMail(new URL(mail.url), mail, message) }] : []),
];

/** Where a project's channel delivers to. All of it is stored as one secret. */
export type ChannelAddress = { readonly kind: 'webhook'; readonly url: string; readonly secret: string } | { readonly kind: 'mail'; readonly url: string; readonly from: string; readonly to: string };

/** The host has an address that a project's channel must not reach. */
export class DestinationRefused extends Error {
  override readonly name = 'DestinationRefused';
}

/** The channels that projects add. They reach only public addresses and the allowed networks, so that they cannot be used to probe Holdfast's own network. */
export class ProjectChannels {
  private readonly isAllowed: (address: string) => boolean;
  private readonly inTurn = pLimit(1);

  constructor(
    private readonly secrets: Pick<Secrets, 'get' | 'put' | 'destroy'>,
    allowedNetworks: readonly string[],
    private readonly resolve = (host: string): Promise<LookupAddress[]> => lookup(host, { all: true, order: 'ipv4first' }),
  ) {
    this.isAllowed = inNetworks(allowedNetworks);
  }

  store(channelId: string, address: ChannelAddress): Promise<void> {
    return this.secrets.put(channelReference(channelId), JSON.stringify(address));
  }

  forget(channelId: string): Promise<void> {
    return this.secrets.destroy(channelReference(channelId));
  }

  /** Each message resolves the host once, and connects only to the addresses that were checked. */
  notifier(channelId: string, reports: Notifier['reports'] = ['alerts']): Notifier {
    const send = async (message: Notification): Promise<void> => {
      const address = JSON.parse(await this.secrets.get(channelReference(channelId))) as ChannelAddress;
      const url = new URL(address.url);
      const checked = await this.check(url);
      if (address.kind === 'webhook') return post(url, webhookKeyOf(address.secret), message, checked);
      // Nodemailer takes options from the query, and some of them run programs or name a proxy.
      const [{ address: ip, family }] = checked;
      const pinned = Object.assign(new URL(url), { hostname: family === 6 ? `[${ip}]` : ip, search: '' });
      if (isIP(hostOf(url)) === 0) pinned.searchParams.set('tls.servername', url.hostname);
      const ended = new AbortController();
      const open = (): Socket => connectWithLimits(ip, Number(url.port) || (url.protocol === 'smtps:' ? 465 : 587), ended.signal);
      return sendMail(pinned, address, message, open).finally(() => ended.abort());
    };
    return { channel: channelId, reports, send };
  }

  /** Returns the addresses of the URL's host. Throws DestinationRefused if it has none, or one that is not allowed. */
  async check(url: URL): Promise<[LookupAddress, ...LookupAddress[]]> {
    const [first, ...others] = await within(TIMEOUT_MS, this.resolveInTurn(hostOf(url))).catch((error: unknown) => {
      if (['ENOTFOUND', 'ENODATA'].includes((error as NodeJS.ErrnoException).code ?? '')) return [];
      throw new DestinationRefused(`The host ${url.hostname} cannot be resolved now: the name server did not answer. Try again.`);
    });
    if (first === undefined) throw new DestinationRefused(`The host ${url.hostname} cannot be resolved. Check its name.`);
    const isRefused = ({ address }: LookupAddress): boolean => !isPublic(address) && !this.isAllowed(address);
    if ([first, ...others].some(isRefused)) throw new DestinationRefused(`The host ${url.hostname} is not public. To allow its network, ask the Holdfast administrator to add it to HOLDFAST_CHANNEL_NETWORKS.`);
    return [first, ...others];
  }

  /** Node.js resolves two names at a time and cannot cancel that. One place must stay free for the names of the database and the machines. */
  private resolveInTurn(host: string): Promise<LookupAddress[]> {
    if (isIP(host) !== 0) return this.resolve(host);
    const askedAt = performance.now();
    return this.inTurn(() => (performance.now() - askedAt < TIMEOUT_MS ? this.resolve(host) : Promise.reject(new Error('DNS queue timed out.'))));
  }
}

/** Of IPv6, only 2000::/3 is assigned to the internet; elsewhere an address may stand for one of IPv4. */
const isPublic = (text: string): boolean => {
  const address = ipaddr.process(text);
  return address.range() === 'unicast' && (address.kind() === 'ipv4' || address.match(ipaddr.parse('2000::'), 3));
};

const hostOf = ({ hostname }: URL): string => hostname.replace(/^\[|\]$/g, '');

/** Signs as https://www.standardwebhooks.com specifies, so that its libraries can verify the request. Follows no redirect, and reads no body. */
const post = async (url: URL, key: Buffer, { id, ...payload }: Notification, addresses?: [LookupAddress, ...LookupAddress[]]): Promise<void> => {
  const body = JSON.stringify(payload);
  const seconds = String(Math.floor(Date.now() / 1000));
  const signature = createHmac('sha256', key).update(`${id}.${seconds}.${body}`).digest('base64');
  const headers = { 'content-type': 'application/json', 'user-agent': 'Holdfast', 'webhook-id': id, 'webhook-timestamp': seconds, 'webhook-signature': `v1,${signature}` };
  const pinned: LookupFunction | undefined = addresses && ((_host, { all }, found) => (all === true ? found(null, addresses) : found(null, addresses[0].address, addresses[0].family)));
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const request = (url.protocol === 'https:' ? httpsRequest : httpRequest)(url, { method: 'POST', headers, agent: false, signal, ...(pinned && { lookup: pinned }) });
  // The wait below reports errors. Once the status is known, a connection that breaks is no failure.
  request.on('error', () => undefined);
  // After an answer with status 101, the request emits neither a response nor an error.
  const [response] = (await once(request.end(body), 'response', { signal }).catch((error: NodeJS.ErrnoException) => {
    throw new Error(`The webhook at ${url.host} cannot be reached (${signal.aborted ? `no answer within ${TIMEOUT_MS / 1000} s` : (error.code ?? error.message)}). Check its address and the receiver.`);
  })) as [IncomingMessage];
  response.destroy();
  const { statusCode = 0 } = response;
  if (statusCode >= 200 && statusCode <= 299) return;
  const isRefusal = statusCode >= 400 && statusCode <= 500 && !TRY_LATER.includes(statusCode);
  throw new (isRefusal ? NotificationRefused : Error)(`The webhook at ${url.host} answered with status ${statusCode}. Check its address and the receiver.`);
};

/** Nodemailer keeps every line that a server sends, so a project's server could use up a worker's memory. TLS reads a socket directly, hence the stream in between. */
const connectWithLimits = (host: string, port: number, signal: AbortSignal): Socket => {
  const socket = connect({ host, port, signal, timeout: TIMEOUT_MS });
  const limited = new Duplex({ read: () => undefined, write: (piece: Buffer, _, done) => void socket.write(piece, done) });
  const fail = (why: string): void => void socket.destroy(new Error(`The mail server ${why}. Check its address.`));
  socket.on('data', (piece) => (socket.bytesRead > ANSWERS_BYTES_MAX ? fail('sent too much data') : limited.push(piece)));
  socket.on('timeout', () => fail(`did not respond within ${TIMEOUT_MS / 1000} s`));
  socket.on('end', () => limited.push(null)).on('error', (error) => limited.destroy(error));
  // Nodemailer reports errors until it is done with the connection.
  return Object.assign(limited.on('error', () => undefined), { setTimeout: () => limited }) as unknown as Socket;
};

/** @param open connects to the server; by default Nodemailer does */
const sendMail = async (server: URL, { from, to }: { from: string; to: string }, { id, subject, text }: Notification, open?: () => Socket): Promise<void> => {
  // A password is never sent in clear.
  if (server.password !== '') server.searchParams.set('requireTLS', 'true');
  for (const limit of ['connectionTimeout', 'greetingTimeout', 'socketTimeout']) server.searchParams.set(limit, String(TIMEOUT_MS));
  const transport = createTransport({ url: server.href, ...(open && { getSocket: (_: unknown, opened: (error: null, given: { connection: Socket }) => void) => opened(null, { connection: open() }) }) });
  // A server that answers a byte at a time would pass each of those limits.
  await within(6 * TIMEOUT_MS, transport.sendMail({ from, to, subject: `[Holdfast] ${subject}`, text, messageId: `<${id}@holdfast.invalid>` })).catch((error: Error & { responseCode?: number }) => {
    throw (error.responseCode ?? 0) >= 500 ? new NotificationRefused(error.message) : error;
  });
};
