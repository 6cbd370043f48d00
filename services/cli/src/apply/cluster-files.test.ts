import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, describe, expect, it } from '@jest/globals';
import { CliFailure } from '../problem.js';
import { faultAt, readClusterFiles, type WantedCluster } from './cluster-files.js';

const folder = mkdtempSync(join(tmpdir(), 'holdfast-files-'));
afterAll(() => rmSync(folder, { recursive: true }));

const read = (content: string | Buffer): Promise<WantedCluster[]> => readClusterFiles(['-'], Readable.from([Buffer.from(content)]));
const documentsOf = async (content: string | Buffer): Promise<unknown[]> => (await read(content)).map(({ document }) => document);

const messageOf = async (reading: Promise<unknown>): Promise<string> => {
  const failure = await reading.catch((thrown: unknown) => thrown);
  expect(failure).toBeInstanceOf(CliFailure);
  expect(failure).toMatchObject({ exitCode: 2, problem: { code: 'invalid-file' } });
  return (failure as CliFailure).message;
};

const SHOP = { name: 'shop', nodes: 3, parameters: { work_mem: '64MB' } };
const YAML = 'clusters:\n  - name: shop\n    nodes: 3\n    parameters:\n      work_mem: 64MB\n';

describe('a file as people save it', () => {
  it.each<[string, string | Buffer]>([
    ['plain', YAML],
    ['with CRLF', YAML.replaceAll('\n', '\r\n')],
    ['with a byte order mark', `\ufeff${YAML}`],
    ['in UTF-16 from PowerShell', Buffer.from(`\ufeff${YAML.replaceAll('\n', '\r\n')}`, 'utf16le')],
    ['in UTF-16, big-endian', Buffer.from(`\ufeff${YAML}`, 'utf16le').swap16()],
    ['without a last line end', YAML.trimEnd()],
    ['with comments', `# Für den Laden\n${YAML.replaceAll('\n', ' # why\n')}`],
    ['with tabs after colons and at the ends of lines', YAML.replaceAll(': ', ':\t').replaceAll('\n', '\t\n')],
    ['between empty documents', `---\n---\n${YAML}...\n---\n# nothing\n`],
    ['as one cluster without a list', 'name: shop\nnodes: 3\nparameters: { work_mem: 64MB }'],
    ['as JSON in one line', JSON.stringify({ clusters: [SHOP] })],
    ['as JSON with tabs and a schema', JSON.stringify({ $schema: './schema.json', clusters: [SHOP] }, undefined, '\t')],
  ])('is read %s', async (_, content) => {
    expect(await documentsOf(content)).toEqual([SHOP]);
  });

  it.each(['', '%YAML 1.1\n---\n'])('keeps the text of versions, names and parameters, after %j', async (directive) => {
    const parameters = '{ a: 0.10, b: 0640, c: on, d: off, e: 1e3, f: true, g: 9007199254740993, h.i: 0x1F }';
    const text = `clusters:\n- { name: a, version: 8.0, parameters: ${parameters} }\n- { name: b, version: 10.10, users: [{ name: 007 }], nodes: .inf }`;
    expect(await documentsOf(directive + text)).toEqual([
      { name: 'a', version: '8.0', parameters: { a: '0.10', b: '0640', c: 'on', d: 'off', e: '1e3', f: 'true', g: '9007199254740993', 'h.i': '0x1F' } },
      { name: 'b', version: '10.10', users: [{ name: '007' }], nodes: '.inf' },
    ]);
  });

  it('keeps the text of labels', async () => {
    expect(await documentsOf('name: a\nlabels: { release: 1.10, team: 007 }')).toEqual([{ name: 'a', labels: { release: '1.10', team: '007' } }]);
  });

  it('keeps the name of a slot’s database as it keeps the database’s own', async () => {
    expect(await documentsOf('name: a\ncdc: { slots: [{ database: 2024 }] }')).toEqual([{ name: 'a', cdc: { slots: [{ database: '2024' }] } }]);
  });

  it('keeps a version in JSON, times of day, and off', async () => {
    expect(await documentsOf('{"name": "a", "version": 8.0}')).toEqual([{ name: 'a', version: '8.0' }]);
    expect(await documentsOf('name: a\npool: off\nwindow:\n  time: 14:30\n  autoUpdate: on\nbackups: { repositories: [{ at: 02:00 }] }')).toEqual([
      { name: 'a', pool: 'off', window: { time: '14:30', autoUpdate: 'on' }, backups: { repositories: [{ at: '02:00' }] } },
    ]);
  });

  it('takes __proto__ as a field like any other', async () => {
    expect(JSON.stringify(await documentsOf('name: a\n__proto__: { nodes: 9 }'))).toBe('[{"name":"a","__proto__":{"nodes":9}}]');
  });
});

describe('aliases', () => {
  it('are merged: own fields win, then the first mapping', async () => {
    const text =
      'x-a: &a { nodes: 1, version: &v 8.0 }\nx-b: &b { nodes: 2, pool: off }\nclusters:\n- { name: a, <<: [*a, *b] }\n- { nodes: 5, <<: *b, name: b, version: *v }';
    expect(await documentsOf(text)).toEqual([
      { name: 'a', nodes: 1, version: '8.0', pool: 'off' },
      { name: 'b', nodes: 5, version: '8.0', pool: 'off' },
    ]);
  });

  it('may be used by thousands of clusters', async () => {
    const clusters = Array.from({ length: 3000 }, (_, index) => `- { <<: *all, name: c${index} }`);
    const found = await read(`x-all: &all { engine: postgresql, parameters: { work_mem: 64MB } }\nclusters:\n${clusters.join('\n')}`);
    expect([found.length, found.at(-1)?.placeOf('name').line, found.at(-1)?.placeOf('engine').line]).toEqual([3000, 3002, 1]);
  });

  it.each<[string, (before: string) => string]>([
    ['lists', (before) => `[${Array(9).fill(before).join(', ')}]`],
    ['merges', (before) => `{ <<: [${before}, ${before}], ${[...'abcdefgh'].map((key) => `${key}: ${before}`).join(', ')} }`],
  ])('are refused if they expand without bound in %s', async (_, use) => {
    const levels = Array.from({ length: 25 }, (_, level) => `x-${level + 1}: &a${level + 1} ${use(`*a${level}`)}`);
    expect(await messageOf(read(`x-0: &a0 { lol: lol }\n${levels.join('\n')}\nclusters: [*a25]`))).toMatch(/^<stdin>:\d+:\d+: The aliases of this file expand/);
  });
});

describe('a broken file', () => {
  it.each<[string, string | Buffer, string]>([
    ['is indented with tabs', 'clusters:\n  - name: a\n\tnodes: 3\n', '3:1: YAML cannot be indented with tabs'],
    ['is indented with no-break spaces', 'clusters:\n\u00a0\u00a0- name: a\n', '2:1: This line has a special space'],
    ['has a no-break space after a colon', 'name: a\nnodes:\u00a03\n', '2:1: This line has a special space'],
    ['is fenced as Markdown', '```yaml\nname: a\n```\n', '1:1: This line is Markdown'],
    ['sets a field twice', 'name: a\nnodes: 1\nnodes: 2\n', '3:1: This field is already set in line 2'],
    ['sets a field twice in JSON', '{"clusters": [],\n"clusters": []}', '2:1: This field is already set in line 1'],
    ['has an alias in its own anchor', 'clusters: &a\n  - *a\n', '2:5: This alias is inside'],
    ['merges itself', 'clusters:\n  - &a\n    <<: *a\n', '3:9: This alias is inside'],
    ['uses an anchor of another document', 'name: &a a\n---\nname: *a\n', '3:7: No anchor of this name'],
    ['merges a text', 'name: a\n<<: defaults\n', '2:1: << takes a mapping'],
    ['has a comment in JSON', '{\n  // why\n  "clusters": []\n}', '2:3: JSON has no comments'],
    ['has a comment after a number in JSON', '{"name": "a", "parameters": {"b": 1 // why\n}}', '1:35: JSON has no comments'],
    ['has a merge conflict', 'name: a\n<<<<<<< HEAD\nnodes: 1\n=======\nnodes: 2\n>>>>>>> main\n', '2:1: This is the marker of a merge conflict'],
    ['is a template', 'name: a\nnodes: {{ count }}\n', '2:9: Expected the name of a field'],
    ['is nested deeply', `clusters: ${'['.repeat(4_000_000)}`, 'nested at most 30 levels'],
    ['has too many values', '#\n'.repeat(800_000), 'The file has too many values'],
    ['misspells clusters', 'cluster:\n  - name: a\n', /1:1: .*no such field.*"clusters"\?/],
    ['has a field beside clusters', 'clusters:\n  - name: a\nnodes: 3\n', /3:1: .*no such field.*Indent/],
    ['has no list', 'clusters:\n  name: a\n', '1:1: Expected a list of clusters'],
    ['is prose', 'Hello', '1:1: Expected "clusters:"'],
    ['is empty', '', '<stdin>: It is empty'],
    ['has only comments', '# soon\n---\n', '<stdin>: It is empty'],
    ['is binary', Buffer.from([0x1f, 0x8b, 8, 0, 0, 0, 0xff, 0xfe, 3]), '<stdin>: It is not text'],
  ])('is refused if it %s', async (_, content, message) => {
    expect(await messageOf(read(content))).toMatch(message);
  });

  it.each([
    '*hunter2',
    '!hunter2',
    '|hunter2',
    '"\\xhunter2"',
    '"hunter2',
    '@hunter2',
    'hunter2: x',
    '{ hunter2 }',
    '{ a:hunter2 }',
    '"a" hunter2',
    ']hunter2',
  ])('is not quoted in the error: %s', async (value) => {
    const message = await messageOf(read(`name: a\npassword: ${value}`));
    expect(message).toMatch(/^<stdin>:2:\d+: /);
    expect(message).not.toContain('hunt');
  });

  it('is refused if it is missing, a folder, or endless', async () => {
    const endless = new Readable({ read: () => endless.push(Buffer.alloc(65_536, '#')) });
    expect(await messageOf(readClusterFiles([join(folder, 'none')], endless))).toBe(`${join(folder, 'none')}: It does not exist.`);
    expect(await messageOf(readClusterFiles([folder], endless))).toBe(`${folder}: It is a folder. Name a file.`);
    expect(await messageOf(readClusterFiles(['-'], endless))).toBe('<stdin>: It is larger than 8 MiB.');
  });
});

describe('a cluster that is named twice', () => {
  it('is refused with both lines', async () => {
    expect(await messageOf(read(`${YAML}---\nname: Shop\n`))).toMatch(/^<stdin>:7:1: name: .*shop.*already.* <stdin>:2:5\./);
  });

  it('is refused across files', async () => {
    const file = join(folder, 'shop.yaml');
    writeFileSync(file, YAML);
    const message = await messageOf(readClusterFiles([file, '-'], Readable.from(['name: shop'])));
    expect(message).toMatch(/<stdin>:1:1: name: .*shop.*already/);
    expect(message).toContain(`${file}:2:5`);
  });
});

describe('a field of an error', () => {
  const text =
    'clusters:\r\n  - name: a\r\n    databases:\r\n      - name: b\r\n      - name: c\r\n        owner: d\r\n    parameters:\r\n      auto_explain.log_format: x\r\n';

  it.each([
    ['databases.1.owner', 6, 9],
    ['databases.0.owner', 4, 9],
    ['parameters.auto_explain.log_format', 8, 7],
    ['engine', 2, 5],
    ['', 2, 5],
  ])('%j is at %d:%d', async (field, line, column) => {
    expect((await read(text))[0]?.placeOf(field)).toEqual({ file: '<stdin>', line, column });
  });

  it('is not repeated unless it looks like a name', async () => {
    const [cluster] = await read('name: a\npassword=hunter2: x');
    const fault = faultAt(cluster!, { field: 'password=hunter2', code: 'unknown-field', detail: 'No.' });
    expect(fault).toEqual({ file: '<stdin>', line: 2, column: 1, code: 'unknown-field', detail: 'No.' });
  });
});
