// Commands that ask for an operation: what they ask a person, and what they wait for.
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { accepted, CLUSTER, HASH, operation, PLAN } from './cli.sample.js';
import { problem, StubApi } from './cli.stub-api.js';

jest.setTimeout(30_000);

let api: StubApi;
beforeEach(async () => {
  api = new StubApi();
  await api.open();
});
afterEach(() => api.close());

describe('dangerous commands', () => {
  const promote = ['nodes', 'promote', 'pg-b2'];
  beforeEach(() => {
    api.on('GET /v1/nodes/pg-b2', { body: { ...CLUSTER.nodes[1], cluster: { id: 'cl-1', name: 'shop' } } });
    api.on('POST /v1/clusters/cl-1/plans', { body: { plan: PLAN, planHash: HASH, cluster: { id: 'cl-1', name: 'shop' } } });
    api.on('POST /v1/clusters/cl-1/nodes/pg-b2/promote', { status: 202, body: accepted('promote-node') });
  });
  const submitted = () => api.seen.filter(({ path }) => path.endsWith('/promote'));

  it('are refused at once where nobody can be asked, also with --yes', async () => {
    for (const argv of [promote, [...promote, '--yes']]) {
      const { code, err } = await api.holdfast(argv);
      expect([code, err]).toEqual([2, expect.stringContaining('Add: --confirm pg-b2')]);
    }
    expect(submitted()).toEqual([]);
  });

  it('take the name from --confirm, and hand on what was given', async () => {
    expect((await api.holdfast([...promote, '--confirm', 'pg-b2', '--reason', 'drill', '--plan-hash', HASH])).code).toBe(0);
    expect(submitted()[0]?.body).toEqual({ confirm: 'pg-b2', reason: 'drill', planHash: HASH });
  });

  it('tell the risks once and before the acceptance with --confirm, but need no plan', async () => {
    const warnings = ['It is final.'];
    api.on('POST /v1/clusters/cl-1/plans', { body: { plan: { ...PLAN, dataAtRisk: 'All.', warnings }, planHash: HASH } });
    api.on('POST /v1/clusters/cl-1/nodes/pg-b2/promote', { status: 202, body: { ...accepted('promote-node'), warnings } });
    expect((await api.holdfast([...promote, '--confirm', 'pg-b2'])).err).toMatch(/^Data at risk: All\.\nWarning: It is final\.\n.* accepted: .*\n$/);
    api.on('POST /v1/clusters/cl-1/plans', problem(403, 'forbidden', 'It may not plan.'));
    expect(await api.holdfast([...promote, '--confirm', 'pg-b2'])).toMatchObject({ code: 0, err: expect.stringContaining('It is final.') });
  });

  it('show a person the plan, ask for the name, and agree to that plan alone', async () => {
    const right = await api.holdfast([...promote, '--no-wait'], { terminal: true, typed: 'pg-b2\n' });
    expect(right.code).toBe(0);
    expect(right.err).toContain('1. preflight: Ask whether pg-b2 may be promoted.');
    expect(right.err).toContain('-- point of no return --');
    expect(right.err).toContain("Type the node's name to continue (pg-b2): ");
    expect(submitted()[0]?.body).toEqual({ confirm: 'pg-b2', planHash: HASH });
  });

  it('do nothing when the typed name is another, or nothing is typed', async () => {
    for (const typed of ['pg-a1\n', '\n', '']) {
      expect((await api.holdfast(promote, { terminal: true, typed })).code).toBe(2);
    }
    expect(submitted()).toEqual([]);
  });

  it('print the plan and do nothing with --plan-only', async () => {
    const { code, out } = await api.holdfast([...promote, '--plan-only', '--json']);
    expect([code, JSON.parse(out).planHash]).toEqual([0, HASH]);
    expect((await api.holdfast([...promote, '--plan-only'])).out).toContain(`Hash             ${HASH}`);
    expect(submitted()).toEqual([]);
  });
});

describe('options that may be given again', () => {
  it('are a list, or texts by name', async () => {
    api.on('POST /v1/clusters/shop/configure', { status: 202, body: accepted('configure-cluster') });
    const { code } = await api.holdfast(['clusters', 'configure', 'shop', '--set', 'work_mem=8MB', '--set', 'search_path=a=b', '--unset', 'jit', '--unset', 'geqo']);
    expect([code, api.seen[0]?.body]).toEqual([0, { set: { work_mem: '8MB', search_path: 'a=b' }, unset: ['jit', 'geqo'] }]);
    const wrong = await api.holdfast(['clusters', 'configure', 'shop', '--set', 'work_mem']);
    expect([wrong.code, wrong.err]).toEqual([2, expect.stringContaining('work_mem=16MB')]);
    expect(api.seen).toHaveLength(1);
  });
});

describe('who may connect', () => {
  it('is given as arguments, listed a line each, and everybody by a command of its own', async () => {
    api.on('PUT /v1/clusters/shop/allowlist', { status: 202, body: accepted('restrict-access') });
    expect((await api.holdfast(['access', 'allow', 'shop', '203.0.113.0/24', '::1', '--allow-lockout', '--reason', 'the office'])).code).toBe(0);
    expect((await api.holdfast(['access', 'open', 'shop'])).code).toBe(0);
    expect(api.seen.map(({ body }) => body)).toEqual([{ allow: ['203.0.113.0/24', '::1'], allowLockout: true, reason: 'the office' }, { allow: [] }]);
    // Nobody opens a cluster by forgetting the list.
    expect((await api.holdfast(['access', 'allow', 'shop'])).code).toBe(2);
    expect(api.seen).toHaveLength(2);
    api.on('GET /v1/clusters/shop/allowlist', { body: { allow: ['203.0.113.0/24', '::1'], you: '192.0.2.1', youMayConnect: false, notYetOn: ['pg-b2'] } });
    const { out, err } = await api.holdfast(['access', 'list', 'shop']);
    expect([out, err]).toEqual(['203.0.113.0/24\n::1\n', expect.stringMatching(/192\.0\.2\.1, which is not allowed[^]*pg-b2/)]);
  });
});

describe('waiting for an operation', () => {
  const add = ['nodes', 'add', 'shop', '--wait'];
  beforeEach(() => api.on('POST /v1/clusters/shop/nodes', { status: 202, body: accepted() }));
  const states = (...answers: object[]): void => {
    const left = [...answers];
    api.on('GET /v1/operations/add-node-1', () => ({ body: left.length > 1 ? left.shift() : left[0] }));
  };

  it('tells the steps on standard error and ends with 0 when it succeeded', async () => {
    states(operation('accepted', { steps: [] }), operation('running'), operation('succeeded', { durationMs: 1_234 }));
    const { code, out, err } = await api.holdfast(add);
    expect([code, out]).toEqual([0, expect.stringMatching(/^add-node of shop succeeded.* 1\.2 s.*\n$/)]);
    expect(err).toBe('add-node of shop accepted: add-node-1\n  1/1 reserve-node completed in 12 ms\n');
  });

  it('tells what people should know of what was found', async () => {
    const [step] = operation('succeeded').steps;
    states(operation('succeeded', { durationMs: 5, steps: [{ ...step, notice: 'Restart it.' }] }));
    expect((await api.holdfast(add)).out).toMatch(/^add-node of shop succeeded.* 5 ms.*\nRestart it\.\n$/);
  });

  it.each([
    ['failed', 1],
    ['cancelled', 1],
    ['undone', 1],
    ['stuck', 3],
  ])('ends with its own code when it is %s', async (state, exitCode) => {
    const trouble = { code: 'disk-full', message: 'No room on pg-c3.\u001b[2J', node: 'pg-c3', outputTail: 'df says\n\u001b]0;x\u0007 100%' };
    states(operation(state, state === 'stuck' ? { stuck: { step: 'clone', undoing: false, problem: trouble, since: '2026-11-21T06:00:00.000Z' }, allowedAnswers: ['retry', 'abort'] } : { problem: trouble }));
    const { code, out } = await api.holdfast(add);
    expect(code).toBe(exitCode);
    expect(out).toContain('No room on pg-c3.\\x1b[2J');
    expect(out).toContain('  | df says\n  | \\x1b]0;x\\x07 100%\n');
    expect(out).not.toContain('\u001b');
    if (state === 'stuck') expect(out).toContain('./holdfast operations retry add-node-1');
    expect(JSON.parse((await api.holdfast([...add, '--json'])).out).state).toBe(state);
  });

  it('can begin later: a person sees each step once, however narrow the screen, and a program each change', async () => {
    const watch = ['operations', 'watch', 'add-node-1'];
    const script = [operation('running'), operation('succeeded', { durationMs: 5 })];
    states(...script);
    const shown = await api.holdfast(watch, { terminal: true });
    expect(shown).toMatchObject({
      code: 0,
      out: expect.stringMatching(/^add-node of shop succeeded.* 5 ms.*\n$/),
      err: '  1/1 reserve-node completed in 12 ms\nNext: ./holdfast clusters show shop\n',
    });
    states(...script);
    expect((await api.holdfast(watch)).out).toBe('reserve-node\tcompleted\t12\nadd-node\trunning\t-\nadd-node\tsucceeded\t5\n');
  });

  it('is the default in a terminal alone', async () => {
    states(operation('succeeded', { durationMs: 5 }));
    expect((await api.holdfast(['nodes', 'add', 'shop'], { terminal: true })).out).toContain('succeeded');
    expect((await api.holdfast(['nodes', 'add', 'shop'])).out).toBe('add-node-1\n');
    expect((await api.holdfast(['nodes', 'add', 'shop', '--no-wait'], { terminal: true })).out).toBe('add-node-1\n');
  });

  it('goes on while the API restarts', async () => {
    const answers = [problem(503, 'event-store-unavailable', 'Away.'), { body: operation('succeeded', { durationMs: 5 }) }];
    api.on('GET /v1/operations/add-node-1', () => answers.shift() ?? {});
    const { code, err } = await api.holdfast(add);
    expect(code).toBe(0);
    expect(err).toMatch(/unreachable.*continues/);
  });

  it('ends at --timeout and at Ctrl-C, and says that the operation goes on', async () => {
    states(operation('running'));
    const late = await api.holdfast([...add, '--timeout', '0.3']);
    expect([late.code, late.err]).toEqual([1, expect.stringContaining('is still running after 0.3 s of waiting')]);
    const listeners = process.listenerCount('SIGINT');
    const interrupted = api.holdfast(add);
    while (process.listenerCount('SIGINT') === listeners) await new Promise((resolve) => setTimeout(resolve, 10));
    process.emit('SIGINT');
    expect(await interrupted).toMatchObject({ code: 130, err: expect.stringContaining('./holdfast operations watch add-node-1') });
  });
});

describe('an answer to a stuck operation', () => {
  it.each(['retry', 'skip', 'abort'])('%s names the step that was shown', async (verb) => {
    const stuck = { step: 'clone', undoing: false, problem: { code: 'disk-full', message: 'No room.' }, since: '2026-11-21T06:00:00.000Z' };
    api.on('GET /v1/operations/add-node-1', { body: operation('stuck', { stuck }) });
    api.on(`POST /v1/operations/add-node-1/${verb}`, { status: 202, body: {} });
    expect(await api.holdfast(['operations', verb, 'add-node-1'])).toMatchObject({ code: 0, err: expect.stringContaining('clone: No room.') });
    expect(api.seen.at(-1)?.body).toEqual({ step: 'clone' });
  });
});

describe('backups', () => {
  it('lists the everyday commands first, and the other kinds of restore among its options', async () => {
    expect((await api.holdfast(['backups', '--help'])).out.split('Daily commands:')[1]?.match(/^ {2}[\w-]+/gm)?.slice(0, 4).join('')).toBe('  create  list  show  restore');
    expect((await api.holdfast(['backups', 'restore', '--help'])).out).toMatch(/^ {2}--inspect .*^ {2}--in-place /ms);
  });

  it('waits for the first backup in a new repository', async () => {
    const repositories = [{ kind: 'local', url: '/b', isRetired: false, schedule: { words: 'every day', keeps: 'the newest 2', next: [] } }];
    const view = { cluster: { id: 'shop', name: 'shop' }, summary: 'none', restorable: [], repositories, items: [{ id: 'b-1', repository: 'local' }] };
    const views = [{ ...view, repositories: [] }, view, { ...view, items: [...view.items, { id: 'b-2', repository: 'local' }] }];
    api.on('PUT /v1/clusters/shop/backup-repository', { body: view });
    api.on('GET /v1/clusters/shop/backups', () => ({ body: views.shift() }));
    const { code, out } = await api.holdfast(['backups', 'configure', 'shop', 'local', '/b', '--wait', '--json']);
    expect([code, JSON.parse(out).items.at(-1).id]).toEqual([0, 'b-2']);
  });

  it('says why a restore in place takes no name', async () => {
    const { code, err } = await api.holdfast(['backups', 'restore', 'shop', '--in-place', '--name', 'x']);
    expect([code, err]).toEqual([2, expect.stringMatching(/unknown option '--name'.*keeps its name.*backups in-place --help/s)]);
  });

  it('says when a new repository gets no backup, and what to do', async () => {
    const configure = async (schedule?: object): Promise<string> => {
      api.on('PUT /v1/clusters/shop/backup-repository', { body: { cluster: { id: 'cl-1', name: 'shop' }, summary: 'none', restorable: [], repositories: [{ kind: 'local', url: '/b', isRetired: false, schedule }] } });
      return (await api.holdfast(['backups', 'configure', 'shop', 'local', '/b'])).out;
    };
    expect(await configure()).toMatch(/No backup was started.*backups create shop --to local.*backups retention shop --days 7/s);
    expect(await configure({ words: 'every day', keeps: 'the newest 2', next: [] })).not.toContain('No backup');
  });
});
