// The Hosts screen on the real API and a real sshd.
import { randomBytes } from 'node:crypto';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { EventStoreHostRegistry } from '@holdfast/infra/hosts';
import { SshHosts } from '@holdfast/infra/providers/ssh';
import { PostgresSecrets } from '@holdfast/infra/secrets';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { startSshd, type Sshd } from '../support/sshd.js';
import { button, checkScreen, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';

jest.setTimeout(240_000);

const LIMITS = { connectMs: 20_000, keepAliveMs: 5_000, keepAliveCountMax: 3, idleMs: 1_000 };

let api: ApiHarness;
let browser: DashboardBrowser;
let sshd: Sshd;
let secrets: PostgresSecrets;

beforeAll(async () => {
  browser = await DashboardBrowser.launch();
  sshd = await startSshd();
  api = await ApiHarness.open({
    hosts: {
      secrets: { put: (reference, value) => secrets.put(reference, value), destroy: (prefix) => secrets.destroy(prefix) },
      check: (host, meta, agreedKey) => new SshHosts(new EventStoreHostRegistry(api.store, secrets, meta), LIMITS).check(host, undefined, agreedKey),
    },
  });
  secrets = new PostgresSecrets(api.store.pool, randomBytes(32));
  api.project();
}, LAUNCH_MS);
afterEach(() => browser.closePages());
afterAll(() => Promise.all([browser.close(), api.close(), sshd.stop()]), 60_000);

it('adds and checks a server, refuses its new host key until that is accepted, and removes it', async () => {
  const page = await browser.open(await listen(api), '/hosts', api.token);
  const dialog = page.getByRole('dialog');
  await button(page, 'Add host').click();
  for (const [name, text] of [['Address', sshd.address], ['Port', String(sshd.port)], ['Private key', 'no key']] as const) await dialog.getByRole('textbox', { name }).fill(text);
  await button(dialog, 'Add and check').click();
  await dialog.getByText('invalid-host-key').waitFor();
  await page.waitForFunction(`document.querySelector('[role=dialog] [role=alert]').getBoundingClientRect().bottom < innerHeight`);
  const faults = await checkScreen(page, 'host-add');
  await dialog.getByLabel('Private key').fill(sshd.privateKey);
  await button(dialog, 'Add and check').click();
  for (const text of ['Free', 'Debian 12', sshd.fingerprint().slice(0, 19)]) await page.getByRole('table').getByText(text).first().waitFor();

  await sshd.replaceHostKey();
  await button(page, `Check ${sshd.address}-${sshd.port}`).click();
  await page.getByText('Refused', { exact: true }).waitFor();
  faults.push(...(await checkScreen(page, 'hosts')));
  await button(page, 'Accept a new key').click();
  await dialog.getByLabel('Fingerprint').fill(sshd.fingerprint());
  await button(dialog, 'Accept and check').click();
  await page.getByText('Free', { exact: true }).waitFor();

  await button(page, 'Remove').click();
  await button(dialog, 'Remove').click();
  await page.getByText('No server is registered').waitFor();
  expect(faults).toEqual([]);
});
