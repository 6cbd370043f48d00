import { describe, expect, it } from '@jest/globals';
import { readConfiguration, resolveHome } from './index.js';

const probe = (isRoot: boolean, closed: readonly string[]) => ({ isRoot, mode: (folder: string) => (closed.includes(folder) ? 0o40700 : 0o40755) });

describe('where state lies', () => {
  it('is the checkout, for whoever is not root, even in a closed folder', () => {
    expect(resolveHome('/home/ann/holdfast', probe(false, ['/home/ann']))).toEqual({
      home: '/home/ann/holdfast/.holdfast',
      tools: '/home/ann/holdfast/.holdfast/tools',
    });
  });
  it('is the checkout for root when everybody may enter it', () => {
    expect(resolveHome('/srv/holdfast', probe(true, [])).home).toBe('/srv/holdfast/.holdfast');
  });
  it('is a folder of its own for root when a folder on the way is closed, and it says which', () => {
    const places = resolveHome('/root/a/holdfast', probe(true, ['/root']));
    expect(places.home).toMatch(/^\/var\/lib\/holdfast\/[0-9a-f]{8}$/);
    expect(places.tools).toBe(`${places.home}/tools`);
    expect(places.moved).toContain('cannot enter /root.');
    expect(resolveHome('/root/b/holdfast', probe(true, ['/root'])).home).not.toBe(places.home);
  });
  it('counts the checkout itself', () => {
    expect(resolveHome('/srv/holdfast', probe(true, ['/srv/holdfast'])).moved).toContain('/srv/holdfast.');
  });
  it('yields to the environment', () => {
    const configuration = readConfiguration({ HOLDFAST_HOME: '/srv/state', HOLDFAST_TOOLS: '/srv/tools' }, '/');
    expect([configuration.home, configuration.tools]).toEqual(['/srv/state', '/srv/tools']);
  });
});

describe('lists of providers and parts', () => {
  it('hold everything by default, and nothing for none', () => {
    const providers = ['local', 'docker', 'ssh', 'hetzner', 'digitalocean', 'aws'];
    expect(readConfiguration({ HOLDFAST_PARTS: 'none' }, '/')).toMatchObject({ providers, parts: [] });
  });
  it('hold what is listed', () => {
    expect(readConfiguration({ HOLDFAST_PROVIDERS: 'ssh, docker', HOLDFAST_PARTS: 'worker' }, '/')).toMatchObject({ providers: ['ssh', 'docker'], parts: ['worker'] });
  });
  it('refuse an unknown name', () => {
    expect(() => readConfiguration({ HOLDFAST_PARTS: 'workers' }, '/')).toThrow(/HOLDFAST_PARTS.*"workers".*api,worker,projector.*none/);
  });
});

describe("makers' package sources", () => {
  it('are allowed by default, and can be forbidden or mirrored', () => {
    expect(readConfiguration({}, '/').makerSources).toEqual({ isAllowed: true });
    const env = { HOLDFAST_MAKER_SOURCES: 'no', HOLDFAST_PACKAGE_MIRROR: 'https://apt.test/apt/' };
    expect(readConfiguration(env, '/').makerSources).toEqual({ isAllowed: false, mirror: 'https://apt.test/apt' });
  });
  it("take a mirror's own key as gpg prints it, and only with a mirror", () => {
    const env = { HOLDFAST_PACKAGE_MIRROR: 'https://apt.test', HOLDFAST_PACKAGE_MIRROR_KEY: 'ab12 '.repeat(10) };
    expect(readConfiguration(env, '/').makerSources.mirrorKey).toBe('AB12'.repeat(10));
    expect(() => readConfiguration({ ...env, HOLDFAST_PACKAGE_MIRROR_KEY: 'ACCC4CF8' }, '/')).toThrow('40 hexadecimal digits');
    expect(() => readConfiguration({ ...env, HOLDFAST_PACKAGE_MIRROR: '' }, '/')).toThrow('HOLDFAST_PACKAGE_MIRROR must be set');
  });
  it.each(['apt.test', 'https://me:s3cret@apt.test', 'https://apt.test/a b'])('refuse the mirror %s', (url) => {
    expect(() => readConfiguration({ HOLDFAST_PACKAGE_MIRROR: url }, '/')).toThrow(/^HOLDFAST_PACKAGE_MIRROR must be an address(?!.*s3cret)/);
  });
});
