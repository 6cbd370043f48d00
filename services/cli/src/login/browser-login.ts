// The client's side of the device authorization flow (RFC 8628). The browser can be on another computer, so it also works over SSH.
import { spawn } from 'node:child_process';
import { hostname } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import type { components } from '@holdfast/client';
import { notHoldfast, type HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { escapeLine } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';

type Schemas = components['schemas'];

/** Returns once a person has approved. Throws CliFailure if they deny, or the code expires. */
export const logInByBrowser = async (context: CliContext, api: HoldfastApi, mayOpen: boolean): Promise<Schemas['DeviceLoginToken']> => {
  const { deviceCode, userCode, verificationUriComplete: page, expiresIn, interval } = await start(api);
  context.say(`Open this page, check that it shows the code ${context.paint('bold', escapeLine(userCode))}, and approve the login:`);
  context.say(`  ${escapeLine(page)}`);
  if (mayOpen) openBrowser(context, page);
  const deadline = performance.now() + expiresIn * 1000;
  for (let waitMs = Math.max(interval || 0, 1) * 1000; performance.now() < deadline;) {
    await delay(waitMs);
    try {
      return await api.POST('/v1/device-logins/token', { body: { deviceCode } });
    } catch (failure) {
      if (!(failure instanceof CliFailure)) throw failure;
      if (failure.problem.code === 'authorization-pending') continue;
      if (failure.problem.status !== 429 && failure.exitCode !== EXIT.unreachable) throw failure;
      context.sayOnce(`${escapeLine(failure.message)} Still trying …`);
      waitMs += 5_000;
    }
  }
  throw new CliFailure(EXIT.refused, {
    title: 'Login expired',
    code: 'expired-token',
    detail: 'The login was not approved in time: run ./holdfast login again.',
  });
};

const start = async (api: HoldfastApi): Promise<Schemas['DeviceLogin']> => {
  const device =
    hostname()
      .replaceAll(/[^\w.-]/g, '-')
      .slice(0, 63) || 'unknown';
  const login = await api.POST('/v1/device-logins', { body: { device } }).catch((failure: unknown) => {
    if (!(failure instanceof CliFailure) || failure.problem.code !== 'unknown-route') throw failure;
    const detail = `The server at ${api.url} is too old for a browser login: upgrade it, or use ./holdfast login --with-token.`;
    throw new CliFailure(EXIT.refused, { ...failure.problem, detail });
  });
  if (typeof login?.deviceCode !== 'string' || !/^https?:\/\//.test(login.verificationUriComplete)) throw notHoldfast(api.url);
  return login;
};

const OPENERS: Partial<Record<NodeJS.Platform, readonly string[]>> = { darwin: ['open'], win32: ['rundll32', 'url.dll,FileProtocolHandler'] };

const openBrowser = (context: CliContext, page: string): void => {
  const { BROWSER: chosen, SSH_CONNECTION: ssh, DISPLAY: x11, WAYLAND_DISPLAY: wayland } = context.env;
  const usual = OPENERS[process.platform] ?? (x11 || wayland ? ['xdg-open'] : []);
  const [program, ...words] = chosen ? [chosen] : context.canAsk && !ssh ? usual : [];
  if (program === undefined) return;
  spawn(program, [...words, page], { stdio: 'ignore', detached: true, env: context.env })
    .on('error', () => context.say(`${program} could not be started; open the page yourself.`))
    .unref();
};
