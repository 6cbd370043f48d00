// HOLDFAST_TEST_PLANNER: engines with their versions, separated by commas.
import { afterEach, expect, it } from '@jest/globals';
import { comparePlans } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { inOneSession } from '../engines/mysql/engine-mysql.harness.js';
import { PATIENCE_MS, type EngineHarness } from '../engines/engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';
import { installWithCertificate } from '../engines/node-identity.js';
import { app, run } from '../engines/postgresql/postgresql-ordinary.scene.js';
import { familyOf } from '../engines/tuning.families.js';

let harness: EngineHarness;
afterEach(() => harness.destroy(), PATIENCE_MS);

it.each((process.env['HOLDFAST_TEST_PLANNER'] ?? 'postgresql-14,mariadb-10.11').split(','))(
  '%s tells changed and invalid plans from others, and executes nothing',
  async (choice) => {
    const [id = '', version = ''] = choice.split('-');
    const planner = ENGINE_DRIVERS[id]![0]!.planner!;
    const local = await localHarness();
    harness = familyOf(id).harness(version, (name, port) => local.provider.create(request([port], name)), local.destroy);
    const { engine, credentials } = harness;
    // MySQL keeps statistics only on a node of this size.
    const node = { ...(await harness.createNode('planner-1')), ...(id === 'mysql' && { memoryBytes: 2 * 1024 ** 3 }) };
    await installWithCertificate(engine, node);
    await engine.startAsPrimary(node, credentials);
    if (id === 'mariadb') {
      expect(await planner.expensive(node, credentials, 50)).toBeUndefined();
      await engine.configure(node, { parameters: { performance_schema: 'ON' } }, credentials);
      await engine.stop(node, credentials, PATIENCE_MS);
      await engine.start(node, credentials);
    }
    const send = (...all: string[]): Promise<unknown> => (id === 'postgresql' ? run(node, app, all.join(';')) : inOneSession(node, ['USE app', ...all]));
    await send(
      'create table items (id int primary key, indexed int, dropped int, made timestamp)',
      'delete from items',
      `insert into items (id, indexed) values ${Array.from({ length: 500 }, (_, at) => `(${at}, ${at})`).join()}`,
      'select count(*) from items where indexed in (31337, 2) limit 5',
      'update items set dropped = 31337 where id = 1',
      `select extract(year from made) from items where made > now() - interval ${id === 'postgresql' ? `'1 day'` : '1 day'}`,
    );
    const statements = (await planner.expensive(node, credentials, 50))!;
    expect(statements.map(({ text }) => text).join()).not.toMatch(/31337|create/i);
    await send('select count(*) as tables_seen from information_schema.tables');
    const ofCatalog = async (scope?: 'without-catalog') =>
      (await planner.expensive(node, credentials, 50, scope))!.some(({ text }) => /tables_seen/.test(text));
    expect([await ofCatalog(), await ofCatalog('without-catalog')]).toEqual([true, false]);
    const chosen = [/count/i, /dropped/, /made/, /delete/i].map((pattern) => statements.find(({ text }) => pattern.test(text))!);
    const before = [];
    for (const statement of chosen) before.push(await planner.explain(node, credentials, statement));
    await send('create index later on items (indexed)', 'alter table items drop dropped', `analyze ${id === 'postgresql' ? '' : 'table'} items`);
    if (id === 'postgresql') await send('alter role app set random_page_cost = 1');
    const found = [];
    for (const [at, statement] of chosen.entries()) found.push(comparePlans(before[at]!, await planner.explain(node, credentials, statement)));
    expect(found).toEqual([
      { verdict: 'changed', before: expect.anything(), after: expect.arrayContaining([expect.stringContaining('using later')]) },
      { verdict: 'invalid', error: expect.stringContaining('dropped') },
      { verdict: 'same' },
      { verdict: 'same' },
    ]);
    expect(JSON.stringify(await send('select count(*) from items'))).toContain('500');
    if (id === 'postgresql') return;
    const tells = `begin declare who text default concat('ran as ', current_user()); signal sqlstate '45000' set message_text = who; return 1; end`;
    await send(`create function who2() returns int deterministic sql security invoker ${tells}`);
    const call = { database: 'app', calls: 1, totalMs: 1, text: 'select * from items where id = WHÖ2()' };
    expect(await planner.explain(node, credentials, call)).toEqual({ error: expect.stringContaining('who2 has SQL SECURITY INVOKER') });
  },
  300_000,
);
