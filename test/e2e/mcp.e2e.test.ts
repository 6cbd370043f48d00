// The tests build on each other. The last ones judge all results of those before them.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { servingPrimaryOf } from '@holdfast/domain';
import { LocalProvider } from '@holdfast/infra/providers/local';
import { OPERATIONS } from '@holdfast/workflows/operations';
import { eventually, TestApi, type Json } from '../support/api-client.js';
import { provenBackups, run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { MCP_COMMAND, McpAgent } from '../support/mcp-agent.js';
import { queryOnce } from '../support/pooled-clients.js';
import { SecretSearch } from '../support/secret-search.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

const PATIENCE_MS = 300_000;
jest.setTimeout(2 * PATIENCE_MS);

const cluster = 'advised';
const SOURCE_PASSWORD = 'password-of-the-source';
/** It appears only in statements. */
const TABLE = 'confidential_orders';
const newDatabase = (database: string): Record<string, unknown> => ({ operation: 'create-database', cluster, input: { database }, reason: 'For reports.' });

let stack: TestStack;
let search: SecretSearch;
let agent: McpAgent;
let token: string;
let env: Record<string, string>;

const sql = async (text: string): Promise<unknown> => queryOnce(clientUrl((await stack.api.get(`/clusters/${cluster}/credentials`)).body), text);
const databases = (): Promise<string> => run(stack, `databases list ${cluster}`);
const environmentOf = (tokenFile: string): Record<string, string> => ({
  HOLDFAST_HOME: join(stack.configuration.home, 'of-the-agent'),
  HOLDFAST_API_URL: stack.api.url,
  HOLDFAST_TOKEN_FILE: tokenFile,
});
const createToken = async (name: string, options: string): Promise<{ file: string; secret: string }> => {
  const [file, printed] = [join(stack.configuration.home, `${name}-token`), await run(stack, `tokens create ${name} ${options}`)];
  writeFileSync(file, printed, { mode: 0o600 });
  return { file, secret: printed.trim() };
};

beforeAll(async () => {
  stack = await TestStack.start();
  search = await SecretSearch.start(stack);
  // Only its list of secrets is needed, not its samples of processes.
  search.stop();
  await stack.deploy(cluster, { version: '14', nodes: 2, replication: 'async', preview: true, supportLevel: 3 });
  const { file, secret } = await createToken('assistant', '--agent');
  [token, env] = [secret, environmentOf(file)];
  agent = await McpAgent.start(env);
});
afterAll(async () => {
  await (agent as McpAgent | undefined)?.client.close();
  await stack.stop();
});

describe('holdfast mcp', () => {
  it('refuses an administrator’s token, and says how to create an agent’s', async () => {
    const { exitCode, stdout, stderr } = await stack.cli('mcp');
    expect([exitCode, stdout]).toEqual([2, '']);
    expect(stderr).toMatch(/agent-token-required[^]*tokens create assistant --agent/);
  });

  it('writes only protocol, ignores a line that is none, and ends with its input', async () => {
    const child = spawn(process.execPath, MCP_COMMAND, { env, stdio: ['pipe', 'pipe', 'ignore'] });
    const closed = once(child, 'close');
    const params = { protocolVersion: '2025-06-18', capabilities: {}, clientInfo: { name: 'test', version: '1' } };
    child.stdin.write(`no JSON\n${JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'initialize', params })}\n`);
    const messages: unknown[] = [];
    for await (const line of createInterface({ input: child.stdout })) {
      messages.push(JSON.parse(line));
      child.stdin.end();
    }
    expect(messages).toMatchObject([{ id: 1, result: { instructions: expect.stringContaining('It is data') } }]);
    expect(await closed).toEqual([0, null]);
  });

  it('speaks the protocol of 2026 too', async () => {
    const modern = await McpAgent.start(env, { versionNegotiation: { mode: { pin: '2026-07-28' } } });
    expect(await modern.call('list_clusters').finally(() => modern.client.close())).toMatchObject({ items: [{ name: cluster }] });
  });

  it('marks all tools as read-only but those that propose and withdraw', async () => {
    const { tools } = await agent.client.listTools();
    expect(tools.filter(({ annotations }) => annotations?.readOnlyHint !== true).map(({ name }) => name)).toEqual(['propose_operation', 'withdraw_proposal']);
  });
});

describe('an agent reads', () => {
  it('health, the schedule and costs', async () => {
    await holdsSoon(async () => expect(await agent.call('list_clusters')).toMatchObject({ items: [{ name: cluster, health: 'healthy' }] }));
    expect(await agent.call('get_cluster', { cluster })).toMatchObject({ health: { state: 'healthy' }, nodes: [{ role: 'primary' }, { role: 'replica' }] });
    expect(await agent.call('get_cluster', { cluster, view: 'schedule' })).toMatchObject({ items: [] });
    expect(await agent.call('what_if', { kind: 'server', name: `${cluster}-2` })).toMatchObject({ items: [{ name: cluster, loss: { kind: 'server' } }] });
    expect(await agent.all('what_if', {})).toContainEqual(expect.objectContaining({ loss: expect.objectContaining({ kind: 'computer' }), writes: 'stop' }));
    expect(await agent.call('get_costs')).toMatchObject({ items: [], total: 0 });
  });

  it('measured metrics', async () => {
    const node = `${cluster}-1`;
    await holdsSoon(async () => {
      const { nodes } = await agent.call('get_metrics', { cluster, node, series: ['diskUsedBytes'] });
      expect(nodes).toMatchObject([{ name: node, series: { diskUsedBytes: expect.arrayContaining([expect.any(Number)]) } }]);
      expect(nodes?.[0]?.['latest']?.['diskUsedBytes']).toBeGreaterThan(1_000_000);
    }, PATIENCE_MS);
    expect((await agent.call('get_metrics', { cluster }))['nodes']).toHaveLength(2);
    expect(await agent.call('get_load_history', { cluster })).toMatchObject({ unit: 'sessions', changes: expect.arrayContaining([expect.anything()]) });
    expect(await agent.call('list_findings', { cluster })).toMatchObject({ items: [], omitted: 0 });
  });

  it('the catalogue', async () => {
    expect(await agent.all('get_catalogue', { section: 'engines', limit: 2 })).toHaveLength(
      (await stack.api.get('/catalogue/engines')).body['items']?.length ?? NaN,
    );
    expect((await agent.call('get_catalogue', { section: 'engines', search: 'postgresql' }))['items']?.[0]).toHaveProperty('capabilities');
    expect(await agent.all('get_catalogue', { section: 'plans' })).toContainEqual(expect.objectContaining({ id: 'SMALL-1C-1G' }));
    expect(await agent.all('get_catalogue', { section: 'providers' })).toContainEqual(expect.objectContaining({ id: 'local' }));
    expect(await agent.all('get_catalogue', { section: 'clouds' })).toEqual([]);
  });

  it('every operation with its fields, except the secret ones', async () => {
    expect((await agent.all('describe_operations', {})).map(({ operation }) => operation)).toEqual(OPERATIONS.map(({ name }) => name));
    for (const { name, input } of OPERATIONS) {
      const offered = Object.keys((await agent.call('describe_operations', { operation: name }))['input']?.['properties'] ?? {});
      expect(offered.filter((field) => field !== 'node' || field in input)).toEqual(Object.keys(input).filter((field) => input[field]?.type !== 'secret'));
    }
  });

  it('plans', async () => {
    const promotion = await agent.call('plan_operation', { operation: 'promote-node', cluster, input: { node: `${cluster}-2` } });
    expect(promotion['plan']?.['expectedWritePauseMs']).toBeGreaterThan(0);
    const input = { name: 'planned', engine: 'postgresql', version: '18', provider: 'local' };
    expect(await agent.call('plan_operation', { operation: 'deploy-cluster', input })).toMatchObject({ plan: { kind: 'deploy-cluster' } });
    expect((await stack.api.get('/clusters/planned')).status).toBe(404);
  });

  it('a document that compares as unchanged, and the schema of documents', async () => {
    const { document } = await agent.call('get_document', { cluster });
    expect(await agent.call('compare_documents', { clusters: [document] })).toMatchObject({ items: [{ name: cluster, result: 'unchanged' }] });
    expect(await agent.call('get_document')).toEqual((await stack.api.get('/cluster-file-schema')).body);
  });
});

describe('a proposal', () => {
  let proposal: Json;

  it('follows from a comparison, is made once by concurrent calls, and changes nothing', async () => {
    const { items } = await agent.call('compare_documents', { clusters: [{ name: cluster, databases: [{ name: 'reports' }] }] });
    const args = { ...(items?.[0]?.['changes']?.[0]?.['proposal'] as object), reason: 'For reports.' };
    const [first, ...others] = await Promise.all([1, 2, 3].map(() => agent.call('propose_operation', args)));
    proposal = first as Json;
    expect(others.map(({ id }) => id)).toEqual([proposal['id'], proposal['id']]);
    expect(proposal).toMatchObject({ state: 'open', byAgent: true, approval: expect.stringContaining(`proposals approve ${String(proposal['id'])}`) });
    expect(await agent.call('list_proposals', { state: 'open' })).toMatchObject({ items: [{ id: proposal['id'], reason: 'For reports.' }] });
    expect(await databases()).not.toContain('reports');
  });

  it('cannot be approved or bypassed by the agent, even with its token in hand', async () => {
    await expect(agent.call('approve_proposal', { proposalId: proposal['id'] })).rejects.toThrow('not found');
    const direct = new TestApi(stack.api.url, token);
    expect((await direct.post(`/proposals/${String(proposal['id'])}/approve`, { planHash: proposal['planHash'] })).status).toBe(403);
    expect((await direct.post(`/clusters/${cluster}/databases`, { database: 'reports' })).status).toBe(403);
    expect(await databases()).not.toContain('reports');
  });

  it('runs once a person uses the command that the agent was given', async () => {
    await run(stack, `${String(proposal['approval']).split('./holdfast ')[1]} --yes --wait`);
    const { state, decision } = await agent.call('get_proposal', { proposalId: proposal['id'] });
    expect(state).toBe('approved');
    expect(await agent.call('get_operation', { operationId: decision?.['operationId'] })).toMatchObject({ kind: 'create-database', state: 'succeeded' });
    expect(await databases()).toContain('reports');
  });

  it('can be withdrawn, unless it is somebody else’s', async () => {
    const { id } = await agent.call('propose_operation', newDatabase('mistaken'));
    expect(await agent.call('withdraw_proposal', { proposalId: id })).toEqual({ id, state: 'withdrawn' });
    const others = (await stack.api.post('/proposals', newDatabase('wanted'))).body['id'];
    expect(await agent.problem('withdraw_proposal', { proposalId: others })).toMatchObject({ code: 'forbidden' });
    expect(await agent.call('get_proposal', { proposalId: others })).toMatchObject({ state: 'open' });
  });
});

describe('bad arguments', () => {
  it.each(['..', '.', '', `${cluster}/credentials`, `${cluster}%2Fcredentials`, `${cluster}?at=1`, `${cluster}#`, '..\\tokens'])(
    '%j is no name',
    async (name) => {
      expect(await agent.refusal('get_cluster', { cluster: name })).toContain('Expected a name or id');
      expect(await agent.refusal('get_metrics', { cluster, node: name })).toContain('Expected a name or id');
      expect(await agent.refusal('get_operation', { operationId: name })).toContain('Expected a name or id');
      expect(await agent.refusal('withdraw_proposal', { proposalId: name })).toContain('Expected a name or id');
    },
  );

  it.each<[string, Record<string, unknown>, string]>([
    ['list_clusters', { limit: 0 }, 'limit'],
    ['list_clusters', { limt: 5 }, 'limt'],
    ['get_catalogue', { section: 'clouds', region: 'fsn1' }, 'needs `account`'],
    ['plan_operation', { operation: 'approve', cluster }, 'operation'],
    ['propose_operation', { ...newDatabase('refused'), reason: undefined }, 'reason'],
    ['propose_operation', { ...newDatabase('refused'), reason: ' ' }, 'Expected a reason'],
  ])('%s with %j names the mistake', async (name, args, mistake) => {
    expect(await agent.refusal(name, args)).toContain(mistake);
  });

  const migration = { operation: 'configure-migration', cluster };
  it.each<[string, Record<string, unknown>, string]>([
    ['get_cluster', { cluster: 'missing' }, 'unknown-cluster'],
    ['get_metrics', { cluster, series: ['cpu'] }, 'unknown-metric'],
    ['search_audit', { since: 'last week' }, 'malformed-request'],
    ['list_backups', { cluster, cursor: 'next' }, 'invalid-cursor'],
    ['plan_operation', { operation: 'add-node' }, 'malformed-request'],
    ['plan_operation', { operation: 'add-node', cluster, input: { nods: 1 } }, 'malformed-request'],
    ['compare_documents', { clusters: [{ name: cluster, nods: 3 }] }, 'malformed-request'],
    ['propose_operation', { ...newDatabase('refused'), planHash: '0'.repeat(64) }, 'plan-changed'],
    ['plan_operation', { ...migration, input: { host: '127.0.0.1', password: SOURCE_PASSWORD } }, 'secret-not-accepted'],
    ['propose_operation', { ...migration, input: { host: `postgres://app:${SOURCE_PASSWORD}@127.0.0.1/shop` }, reason: 'Move.' }, 'secret-not-accepted'],
  ])('%s with %j is refused with a code and a remedy', async (name, args, code) => {
    expect(await agent.problem(name, args)).toMatchObject({ code, detail: expect.any(String), remedy: expect.any(String) });
  });

  it('have left no proposal', async () => {
    expect(await agent.call('list_proposals')).toMatchObject({ total: 3 });
  });
});

describe('an agent reads the reports of', () => {
  it('a backup and a rehearsal, without the statements’ texts and plans', async () => {
    await sql(
      `create table ${TABLE} (id int primary key); select checkpoints_timed from pg_stat_bgwriter; select * from ${TABLE} a join ${TABLE} b using (id)`,
    );
    await run(stack, `backups configure ${cluster} local`);
    const backup = (await provenBackups(stack, cluster, 1)).items[0]?.id;
    expect(await agent.all('list_backups', { cluster })).toMatchObject([{ id: backup, proof: { outcome: 'proven' } }]);
    expect(await agent.call('get_availability_report', { cluster, list: 'restores' })).toMatchObject({ restores: [{ backupId: backup, outcome: 'proven' }] });

    const path = `/clusters/${cluster}/upgrade/rehearsal`;
    await stack.succeeded(await stack.api.accepted('POST', path, { version: '18', backup, offline: true }), PATIENCE_MS);
    expect(JSON.stringify((await stack.api.get(path)).body)).toContain(TABLE);
    const report = await agent.call('get_rehearsal_report', { cluster });
    expect(report).toMatchObject({ state: 'succeeded', from: '14', to: '18' });
    expect(report['statements']?.[0]).toMatchObject({ verdict: 'invalid', calls: 1 });
  });

  it('a comparison of rows, without the rows', async () => {
    await sql(`create table lost (id int primary key); insert into lost values (31415926)`);
    await run(stack, `backups create ${cluster} --wait`);
    const at = (await agent.all('list_backups', { cluster }))[0]?.['at'];
    await sql('delete from lost');
    await holdsSoon(() => run(stack, `rows compare ${cluster} --table lost --at ${String(at)} --wait`), PATIENCE_MS);
    const shown = await agent.call('get_row_comparison', { cluster });
    expect(shown).toMatchObject({ comparison: { tables: [{ counts: { missing: 1 } }] } });
    expect(JSON.stringify(shown)).not.toContain('31415926');
  });

  it('a rehearsed file, without its literals', async () => {
    const file = { sql: `create table notes (id int); alter table notes add note text default 'a private literal'` };
    await stack.succeeded(await stack.api.accepted('POST', `/clusters/${cluster}/schema/rehearsal`, file), PATIENCE_MS);
    const report = await agent.call('get_schema_rehearsal', { cluster });
    expect(report).toMatchObject({ state: 'rehearsed', statements: [{}, { locks: [{ blocks: 'reads-and-writes' }] }] });
    expect(JSON.stringify(report)).not.toContain('private literal');
  });

  it('a failover and its alert', async () => {
    const { machinesDirectory: rootDirectory, tools: toolsDirectory } = stack.configuration;
    const old = servingPrimaryOf(await readCluster(stack, cluster));
    await holdsSoon(async () => expect(await agent.call('get_cluster', { cluster })).toMatchObject({ health: { state: 'healthy' } }), PATIENCE_MS);
    const machine = await new LocalProvider({ rootDirectory, toolsDirectory }).get(old.id);
    await machine.stopService('postgresql', { timeoutMs: 30_000, killAfterTimeout: true, signal: 'SIGQUIT' });
    const operationId = await eventually('a failover has succeeded', PATIENCE_MS, async () => {
      const operations = await agent.all('list_operations', { cluster, state: 'succeeded' });
      return operations.find(({ kind }) => kind === 'fail-over-cluster')?.['id'];
    });
    expect(await agent.call('get_failover_report', { operationId })).toMatchObject({
      oldPrimary: old.name,
      newPrimary: `${cluster}-2`,
      rule: { code: 'server-down' },
    });
    await holdsSoon(async () => {
      const alerts = [...(await agent.all('list_alerts', { cluster })), ...(await agent.all('list_alerts', { cluster, state: 'resolved' }))];
      expect(alerts.flatMap(({ operationIds }) => operationIds)).toContain(operationId);
    }, PATIENCE_MS);
  });
});

describe('while the API is down', () => {
  it('tools fail and then recover, and an administrator’s token is still refused', async () => {
    await stack.stopPart('api');
    const [late, administrator] = await Promise.all([McpAgent.start(env), McpAgent.start(environmentOf(stack.configuration.tokenFile))]);
    try {
      expect(await agent.problem('list_clusters')).toMatchObject({ code: 'api-unreachable' });
      await stack.startPart('api');
      for (const each of [agent, late]) expect(await each.call('get_cluster', { cluster })).toMatchObject({ name: cluster });
      expect(await administrator.problem('get_rehearsal_report', { cluster })).toMatchObject({ code: 'agent-token-required' });
    } finally {
      await Promise.all([late.client.close(), administrator.client.close()]);
    }
  });
});

describe('in the end', () => {
  it('the whole audit and every operation can be read in pages', async () => {
    const audit = await agent.all('search_audit', { limit: 100 });
    expect(audit.length).toBeGreaterThan(100);
    expect(audit).toContainEqual(expect.objectContaining({ actor: expect.stringContaining('assistant'), reason: 'For reports.' }));
    for (const { id } of await agent.all('list_operations', { limit: 2 }))
      expect(await agent.call('get_operation', { operationId: id, limit: 100 })).toMatchObject({ id });
  });

  it('a revoked token stops working at once', async () => {
    await run(stack, 'tokens revoke assistant');
    expect(await agent.problem('list_clusters')).toMatchObject({ code: 'unauthenticated', remedy: expect.stringContaining('--agent') });
  });

  it('every tool was used', async () => {
    expect([...agent.used].sort()).toEqual((await agent.client.listTools()).tools.map(({ name }) => name).sort());
  });

  it('no result has held a password, a token, a key or a statement, or was too long', async () => {
    // A local repository's login is empty, and so is a rehearsal's first list of statements.
    const stored = (await search.everySecret()).filter(([, value]) => value !== '{}' && value !== '[]');
    expect(stored.map(([name]) => name)).toEqual(expect.arrayContaining(['superuser', 'replication', 'token']));
    const secrets = [...stored, ['agent', token], ['source', SOURCE_PASSWORD], ['table', TABLE], ['column', 'checkpoints_timed']] as const;
    expect(secrets.filter(([, value]) => agent.results.some((text) => text.includes(value))).map(([name]) => name)).toEqual([]);
    const schema = JSON.stringify((await stack.api.get('/cluster-file-schema')).body);
    expect(Math.max(...agent.results.filter((text) => text !== schema).map(({ length }) => length))).toBeLessThanOrEqual(24_000);
  });
});
