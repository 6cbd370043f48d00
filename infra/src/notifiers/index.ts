import { createHmac } from 'node:crypto';
import type { Notifier } from '@holdfast/domain';
import { createTransport } from 'nodemailer';
import type { NotificationSettings } from '../configuration/index.js';

const TIMEOUT_MS = 10_000;

/** The channels that are configured. */
export const notifiersFor = ({ webhook, mail }: NotificationSettings): Notifier[] => [...(webhook ? [webhookNotifier(webhook)] : []), ...(mail ? [mailNotifier(mail)] : [])];

/** Signs as https://www.standardwebhooks.com specifies, so that its libraries can verify the request. */
const webhookNotifier = ({ url, key }: NonNullable<NotificationSettings['webhook']>): Notifier => ({
  channel: 'webhook',
  send: async ({ id, ...payload }) => {
    const body = JSON.stringify(payload);
    const seconds = String(Math.floor(Date.now() / 1000));
    const signature = createHmac('sha256', key).update(`${id}.${seconds}.${body}`).digest('base64');
    const headers = { 'content-type': 'application/json', 'webhook-id': id, 'webhook-timestamp': seconds, 'webhook-signature': `v1,${signature}` };
    const response = await fetch(url, { method: 'POST', headers, body, redirect: 'manual', signal: AbortSignal.timeout(TIMEOUT_MS) });
    await response.body?.cancel();
    if (!response.ok) throw new Error(`The webhook at ${new URL(url).host} answered with status ${response.status}. Check HOLDFAST_WEBHOOK_URL and the receiver.`);
  },
});

const mailNotifier = ({ url, from, to }: NonNullable<NotificationSettings['mail']>): Notifier => {
  const server = new URL(url);
  // A password is never sent in clear.
  if (server.password !== '') server.searchParams.set('requireTLS', 'true');
  for (const limit of ['connectionTimeout', 'greetingTimeout', 'socketTimeout']) server.searchParams.set(limit, String(TIMEOUT_MS));
  const transport = createTransport(server.href);
  return {
    channel: 'mail',
    send: async ({ id, subject, text }) => {
      await transport.sendMail({ from, to, subject: `[Holdfast] ${subject}`, text, messageId: `<${id}@holdfast.invalid>` });
    },
  };
};
