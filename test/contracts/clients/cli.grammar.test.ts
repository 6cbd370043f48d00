// The help's sections, aliases, and options before the command.
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { StubApi } from './cli.stub-api.js';

let api: StubApi;
beforeEach(() => (api = new StubApi()).open());
afterEach(() => api.close());

describe('the help', () => {
  it('lists daily commands first, and leaves no command without a section', async () => {
    const { out } = await api.holdfast(['--help']);
    expect(out).toMatch(/\nDaily commands:\n {2}clusters .*\nGetting started:\n.*\nRunning Holdfast on this computer:\n {2}up /s);
    expect(out.split('Other commands:')[1]?.match(/^ {2}[\w-]+/gm)).toEqual(['  help']);
    for (const noun of ['clusters', 'backups']) {
      expect((await api.holdfast([noun, '--help'])).out.split('Other commands:')[1]?.match(/^ {2}[\w-]+/gm)).toEqual(['  help']);
    }
  });
});

describe('aliases', () => {
  it.each([
    ['clusters ls', 'clusters list'],
    ['clusters describe', 'clusters show'],
    ['clusters create', 'clusters deploy'],
    ['clusters rm', 'clusters delete'],
    ['nodes delete', 'nodes remove'],
    ['alerts channels create', 'alerts channels add'],
    ['tokens rm', 'tokens revoke'],
  ])('make %s the same as %s', async (alias, name) => {
    const { out } = await api.holdfast([...alias.split(' '), '--help']);
    expect(out).toContain(`Usage: holdfast ${name}|`);
    expect((await api.holdfast(['help', ...alias.split(' ')])).out).toBe(out);
  });

  it('of time options send the same request', async () => {
    const [from, to] = ['2026-11-21T06:00:00.000Z', '2026-11-21T07:00:00.000Z'];
    api.on('GET /v1/nodes/pg-a1', { body: { cluster: { id: 'shop' } } });
    await api.holdfast(['audit', '--from', from, '--to', to]);
    expect(Object.fromEntries(api.seen.at(-1)?.query ?? [])).toMatchObject({ since: from, until: to });
    await api.holdfast(['nodes', 'metrics', 'pg-a1', '--since', from, '--until', to]);
    expect(Object.fromEntries(api.seen.at(-1)?.query ?? [])).toMatchObject({ from, to });
  });
});

describe('a global option', () => {
  it.each(['--json --project shop clusters ls', '--project=shop clusters --json list', '--project other --json clusters list --project shop'])(
    'may stand before the command: %s',
    async (line) => {
      api.on('GET /v1/clusters', { body: { items: [] } });
      expect(await api.holdfast(line.split(' '))).toEqual({ code: 0, out: '{\n  "items": []\n}\n', err: '' });
      expect(api.seen.at(-1)?.headers['holdfast-project']).toBe('shop');
    },
  );

  it('before the command also applies to a failure', async () => {
    const { code, out } = await api.holdfast(['--json', 'clusters', 'nothing']);
    expect([code, JSON.parse(out)]).toEqual([2, expect.objectContaining({ code: 'malformed-command' })]);
    expect((await api.holdfast(['--project'])).err).toContain('argument missing');
  });
});
