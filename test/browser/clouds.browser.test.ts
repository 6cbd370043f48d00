// Ordering and prices in the dashboard, on the real API and drivers and the test cloud. The tests of a cloud build on each other.
import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import type { RegionOffer } from '@holdfast/domain';
import type { Locator, Page } from 'playwright-core';
import type { CloudName } from '../clouds/server/types.js';
import type { ApiHarness } from '../contracts/api/api.harness.js';
import { AccountScene } from '../contracts/machines/cloud-accounts.scene.js';
import { button, checkScreen, confirm, DashboardBrowser, LAUNCH_MS, listen } from './browser.js';
import { carryOut, recordBackup } from './clouds.scene.js';

jest.setTimeout(240_000);

const WIZARD = '/deploy?step=configure&engine=postgresql';

let browser: DashboardBrowser;
let scene: AccountScene;
let api: ApiHarness;
let origin: string;

beforeAll(async () => void (browser = await DashboardBrowser.launch()), LAUNCH_MS);
afterEach(() => {
  jest.restoreAllMocks();
  return browser.closePages();
});
afterAll(() => browser.close(), 60_000);

const useCloud = (name: CloudName): void => {
  beforeAll(async () => {
    scene = await AccountScene.open(name);
    api = scene.api;
    origin = await listen(api);
  }, LAUNCH_MS);
  afterAll(() => scene.close(), 60_000);
};

const open = (path: string): Promise<Page> => browser.open(origin, path, api.token);
const section = (page: Page, name: string): Locator => page.getByRole('region', { name, exact: true });
const radio = (page: Page, name: string): Locator => page.getByRole('radio', { name });
const select = (page: Page, name: string): Locator => page.getByRole('combobox', { name, exact: true });
const euros = (micros: number, digits = 2): string => `€${(Math.round(micros / 10 ** (6 - digits)) / 10 ** digits).toFixed(digits)}`;
const deploy = (page: Page, name: string): Promise<void> => page.locator('button:not([aria-disabled])', { hasText: `Deploy ${name}` }).click();

const carryOutShown = async (page: Page): Promise<void> => {
  await page.waitForURL(/\/operations\//);
  await carryOut(api, page.url().split('/').at(-1)!);
};

const changeOffers = (change: (offer: RegionOffer) => Partial<RegionOffer>): void => {
  const { catalogue } = api.dependencies.clouds;
  const read = catalogue.offer.bind(catalogue);
  jest.spyOn(catalogue, 'offer').mockImplementation((...place) => read(...place).then((offer) => ({ ...offer, ...change(offer) })));
};

describe('at Hetzner', () => {
  useCloud('hetzner');

  it('deploys in the chosen account, region and size, at the price that was shown', async () => {
    const page = await open(`${WIZARD}&name=shop&address=10.0.0.9`);
    expect(await radio(page, 'This machine').isChecked()).toBe(true);
    await radio(page, 'Hetzner Cloud Preview').click();
    expect(await page.getByRole('link', { name: 'Add a cloud account' }).getAttribute('href')).toBe('/accounts');
    const faults = await checkScreen(page, 'cloud-no-account');
    expect(await section(page, 'Summary').innerText()).not.toContain('0.00');
    await scene.add('main');
    const { id: accountId } = (await scene.add('other', scene.cloud.front.credentials.ofAnotherAccount)).body;
    await select(page, 'Account').selectOption('other');
    await select(page, 'Region').selectOption('nbg1');
    expect(await radio(page, 'cx23 Unavailable').isDisabled()).toBe(false);
    await radio(page, 'cpx32').click();
    await page.getByText('3 × machine cpx32 in nbg1').waitFor();
    expect(await page.getByLabel(/Disk size|Floating IP address/).count()).toBe(0);
    const shown = await section(page, 'Summary').innerText();
    const date = await section(page, 'Summary').locator('time').getAttribute('datetime');
    faults.push(...(await checkScreen(page, 'cloud-wizard')));
    await button(page, 'Review the plan').click();
    const plan = await section(page, 'The plan').innerText();
    await deploy(page, 'shop');
    await carryOutShown(page);

    const { cost, cloudAccountId, nodes } = (await api.get('/clusters/shop')).body;
    expect([cloudAccountId, nodes[0].cloud, cost.pricedAt]).toMatchObject([accountId, { size: 'cpx32', region: 'nbg1' }, date]);
    const prices = [`${euros(cost.total.perMonthMicros)} a month`, `${euros(cost.total.perHourMicros, 4)} an hour`];
    for (const part of [...prices, '3 × public address', '1 × floating address']) for (const text of [shown, plan]) expect(text).toContain(part);
    expect(plan).not.toContain('HOST');
    expect(faults).toEqual([]);
  });

  it('adds a node of another size in a near region, and shows sizes and costs', async () => {
    const page = await open('/');
    await button(page, 'Actions of shop').click();
    await page.getByRole('menuitem', { name: 'Add node' }).click();
    await select(page, 'Region').selectOption('fsn1');
    expect(await select(page, 'Region').innerText()).not.toContain('(ash)');
    await page.getByText('1 × machine cpx32 in fsn1').waitFor();
    await page.getByLabel('Search sizes').fill('CPX4');
    await page.keyboard.press('Enter');
    await radio(page, 'cpx42').click();
    await page.getByText('1 × machine cpx42 in fsn1').waitFor();
    expect(await page.getByRole('dialog').textContent()).not.toMatch(/HOST|Disk size/);
    const faults = await checkScreen(page, 'cloud-add-node');
    await confirm(page);
    await carryOutShown(page);

    const { cost, nodes } = (await api.get('/clusters/shop')).body;
    const total = euros(cost.total.perMonthMicros);
    const visit = async (path: string, ...parts: Locator[]): Promise<void> => {
      await page.goto(path);
      for (const part of parts) await part.waitFor();
      expect(await page.locator('main').innerText()).not.toMatch(/HOST|\$/);
    };
    await visit('/', page.getByRole('table', { name: 'Clusters' }).getByText(total), section(page, 'Cloud costs').getByText(total));
    await visit('/clusters/shop', section(page, 'Cost').getByText(total), section(page, 'Details').getByText('nbg1, fsn1'));
    faults.push(...(await checkScreen(page, 'cloud-overview')));
    await visit(`/clusters/shop/nodes/${nodes[3].name}`, page.getByText(/cpx42 \(8 vCPU.*hetzner, fsn1/));
    await visit('/clusters/shop/nodes', page.getByRole('cell', { name: 'cpx42 fsn1' }));
    await button(page, `Actions of ${nodes[3].name}`).click();
    await page.getByRole('menuitem', { name: 'Remove' }).click();
    await page.getByText(`Cost: -${euros(nodes[3].cloud.cost.total.perMonthMicros)} a month`).waitFor();
    expect(faults).toEqual([]);
  });

  it('restores into another account and region, and forgets them with the provider', async () => {
    await recordBackup(api, (await api.get('/clusters/shop')).body.id);
    const page = await open('/clusters/shop/backups');
    const dialog = page.getByRole('dialog');
    await button(page, 'Restore as a new cluster').click();
    await select(page, 'Account').selectOption('main');
    await select(page, 'Region').selectOption('hel1');
    await dialog.getByText('3 × machine cpx32 in hel1').waitFor();
    expect(await dialog.textContent()).toContain('--region hel1 --account main');
    expect(await dialog.textContent()).not.toMatch(/HOST|Floating IP address/);
    expect(await checkScreen(page, 'cloud-restore')).toEqual([]);
    await select(page, 'Provider').selectOption('aws');
    await dialog.getByRole('link', { name: 'Add a cloud account' }).waitFor();
    expect(await dialog.textContent()).not.toMatch(/--region|--account/);
  });

  it('sets a monthly limit, which refuses a deployment until it is removed', async () => {
    const page = await open('/');
    await section(page, 'Cloud costs').getByText('EUR').waitFor();
    await button(page, 'Set monthly limit').click();
    for (const [amount, answer] of Object.entries({ lots: 'Expected a number.', '-5': 'cannot be negative', '49.90': '€49.90 Exceeded' })) {
      await page.getByLabel('Amount').fill(amount);
      await button(page, 'Save').click();
      await page.getByText(answer).waitFor();
    }
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    const faults = await checkScreen(page, 'cloud-fleet');
    const wizard = await open(`${WIZARD}&name=more&provider=hetzner`);
    await wizard.getByRole('alert').getByText('exceeds its monthly limit of 49.90 EUR').waitFor();
    expect(await button(wizard, 'Review the plan').getAttribute('aria-disabled')).toBe('true');
    faults.push(...(await checkScreen(wizard, 'cloud-limit')));
    await button(page, 'Remove limit').click();
    await button(page, 'Remove').click();
    await section(page, 'Cloud costs').getByText('None').waitFor();
    await button(wizard, 'Retry').click();
    await wizard.getByText('3 × machine cpx22 in fsn1').waitFor();
    expect(faults).toEqual([]);
  });

  it('refuses a link to what cannot be ordered, and orders nothing at a changed price', async () => {
    const page = await open(`${WIZARD}&name=late&provider=hetzner&region=moon&size=cx23`);
    await section(page, 'Machines').getByText('has no region moon').waitFor();
    await select(page, 'Region').selectOption('fsn1');
    await page.getByText('3 × machine cx23 in fsn1').waitFor();
    await radio(page, 'Default').click();
    await page.getByText('3 × machine cpx22 in fsn1').waitFor();
    await button(page, 'Review the plan').click();
    changeOffers(() => ({ floatingAddressPrice: { perHourMicros: 1e6, perMonthMicros: 730e6 } }));
    await deploy(page, 'late');
    await page
      .getByRole('table', { name: 'Differences' })
      .getByText(/\+€7\d\d/)
      .waitFor();
    await section(page, 'Summary').getByText('€730.00').waitFor();
    expect((await api.get('/clusters/late')).status).toBe(404);
  });
});

describe('at AWS', () => {
  useCloud('aws');

  it('proposes a public address as the allowlist once, and says who is admitted without one', async () => {
    const page = await open('/');
    await page.route('**/v1/me/address', (route) => route.fulfill({ json: { address: '203.0.113.5', isPublic: true } }));
    await page.goto(`${WIZARD}&name=listed&provider=aws`);
    await section(page, 'Summary').getByText('203.0.113.5').waitFor();
    await page.getByLabel('IP allowlist').fill('');
    await section(page, 'Summary').getByText('The whole internet').waitFor();
    await page.reload();
    await button(page, 'Add my address (203.0.113.5)').waitFor();
    await page.getByText('The whole internet can connect and try to log in.').waitFor();
    expect(await page.getByLabel('IP allowlist').inputValue()).toBe('');
  });

  it('plans a private cluster, for which it proposes no public address', async () => {
    const page = await open('/');
    await page.route('**/v1/me/address', (route) => route.fulfill({ json: { address: '203.0.113.5', isPublic: true } }));
    await page.goto(`${WIZARD}&name=hidden&provider=aws`);
    await section(page, 'Summary').getByText('203.0.113.5').waitFor();
    await page.getByLabel('No public database address').click();
    await section(page, 'Summary').getByText('Every address in the cloud’s private network').waitFor();
    expect(await page.getByLabel('IP allowlist').inputValue()).toBe('');
    await button(page, 'Review the plan').click();
    await page.getByText('Clients must be in the cluster’s private network').waitFor();
  });
  beforeAll(() => scene.add('main'));
  afterEach(() => api.request('DELETE', '/costs/limits/USD'));

  it('plans again when the list of accounts arrives late', async () => {
    await scene.add('other', scene.cloud.front.credentials.ofAnotherAccount);
    await api.request('PUT', '/costs/limits/USD', { perMonthMicros: 1e6 });
    const page = await open('/tokens');
    const firstPlan = page.waitForRequest('**/v1/plans');
    await page.route('**/v1/cloud-accounts', (route) => firstPlan.then(() => route.continue()));
    await page.goto(`${WIZARD}&name=shop&provider=aws`);
    await page.getByRole('alert').getByText('exceeds its monthly limit of 1.00 USD').waitFor();
    expect(await select(page, 'Account').inputValue()).toBe('main');
  });

  it('finds a size among hundreds, and prices the disk', async () => {
    changeOffers(({ sizes }) => ({
      sizes: [...sizes, ...Array.from({ length: 700 }, (_, index) => ({ ...sizes[0]!, id: `made-up.${index}`, price: undefined }))],
    }));
    const page = await open(`${WIZARD}&name=shop&provider=aws`);
    const sizes = page.getByRole('radiogroup', { name: 'Node size' }).getByRole('radio');
    await page.getByText(/^6 of [\d,]{3,} sizes/).waitFor();
    await button(page, 'Show more sizes').click();
    expect(await sizes.count()).toBe(27);
    await page.getByLabel('Search sizes').fill('m6i.');
    await page.getByLabel('Minimum vCPU').selectOption('4');
    expect(await sizes.nth(1).getAttribute('value')).toBe('m6i.xlarge');
    await page.getByLabel('Minimum memory').selectOption('32 GiB or more');
    await sizes.nth(1).click();
    await page.getByLabel('Disk size').fill('big');
    await section(page, 'Machines').getByText('not "big"').waitFor();
    await page.getByLabel('Disk size').fill('1TB');
    await page.getByRole('row', { name: '3 × disk of 1024 GiB' }).getByText('$292.45').waitFor();
    expect(await checkScreen(page, 'cloud-wizard-aws')).toEqual([]);
    await page.getByLabel('Search sizes').fill('none');
    expect([await sizes.count(), await radio(page, 'm6i.2xlarge').isChecked()]).toEqual([2, true]);
    await radio(page, 'Hetzner').click();
    await page.waitForURL(/hetzner/);
    expect(page.url()).not.toMatch(/size|disk/);
  });

  it('shows no amount where prices are unknown', async () => {
    const none = { publicAddressPrice: undefined, floatingAddressPrice: undefined, diskPricePerGib: undefined };
    changeOffers(({ sizes }) => ({ ...none, sizes: sizes.map((size) => ({ ...size, price: undefined })) }));
    const page = await open(`${WIZARD}&name=shop&provider=aws`);
    const expectUnknown = async (...parts: Locator[]): Promise<void> => {
      for (const part of parts)
        await part
          .getByText(/^(?:Price u|U)nknown$/)
          .first()
          .waitFor();
      expect(await page.locator('body').innerText()).not.toMatch(/\$|No change/);
    };
    await expectUnknown(section(page, 'Summary'), section(page, 'Machines'));
    await button(page, 'Review the plan').click();
    await expectUnknown(section(page, 'The plan'));
    await deploy(page, 'shop');
    await carryOutShown(page);
    await page.goto('/');
    await expectUnknown(section(page, 'Cloud costs'), page.getByRole('table', { name: 'Clusters' }).getByRole('cell').nth(6));
    await button(page, 'Actions of shop').click();
    await page.getByRole('menuitem', { name: 'Add node' }).click();
    await page.getByLabel('Disk size').fill('200GB');
    await expectUnknown(page.getByRole('row', { name: '1 × disk of 200 GiB' }));
    expect(await select(page, 'Region').count()).toBe(0);
  });

  it('offers no machine role for a repository', async () => {
    const page = await open('/clusters/shop/backups');
    await button(page, 'Add repository').click();
    await page.getByLabel('Access key ID').waitFor();
    expect(await page.getByLabel('Log in with').count()).toBe(0);
  });
});
