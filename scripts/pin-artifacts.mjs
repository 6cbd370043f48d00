// Writes engines/src/ENGINE/spec/pins.ts: the files from Maven Central that make up an engine, each with its SHA-256. Needs mvn and unzip.
// To move to another release, change it below, run `node scripts/pin-artifacts.mjs ENGINE`, and run the engine's suites.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { format, resolveConfig } from 'prettier';

const searchModules = (names, suffix = '') => names.map((name) => [`modules/${name}`, [`org.opensearch.plugin:${name}${suffix}:#:jar`]]);

/** By folder of the installation; `#` is the release. Raise `revision` when the files of a release change, so that machines see an update. */
const ENGINES = {
  cassandra: { release: '5.0.9', revision: 1, folders: { lib: ['org.apache.cassandra:cassandra-all:#:jar'] } },
  kafka: {
    release: '4.4.0',
    revision: 1,
    folders: {
      lib: [
        'org.apache.kafka:kafka_2.13:#:jar',
        'org.apache.kafka:kafka-tools:#:jar',
        'org.apache.logging.log4j:log4j-slf4j-impl:2.25.3:jar',
        'org.apache.logging.log4j:log4j-core:2.25.3:jar',
      ],
    },
  },
  opensearch: {
    release: '2.19.4',
    revision: 1,
    folders: {
      '.': ['org.opensearch.distribution.integ-test-zip:opensearch:#:zip'],
      'plugins/opensearch-security': ['org.opensearch.plugin:opensearch-security:#.0:zip'],
      ...Object.fromEntries([
        ...searchModules(['analysis-common', 'geo', 'ingest-common', 'ingest-user-agent', 'lang-expression', 'lang-painless', 'search-pipeline-common']),
        ...searchModules(['aggs-matrix-stats', 'lang-mustache', 'mapper-extras', 'parent-join', 'percolator', 'rank-eval', 'reindex'], '-client'),
      ]),
    },
  },
};

const project = (name, body) =>
  `<project><modelVersion>4.0.0</modelVersion><groupId>holdfast</groupId><artifactId>${name}</artifactId><version>1</version>${body}</project>`;

const dependency = (coordinates) => {
  const [group, name, version, type] = coordinates.split(':');
  const alone = type === 'zip' ? '<exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>' : '';
  return `<dependency><groupId>${group}</groupId><artifactId>${name}</artifactId><version>${version}</version><type>${type}</type>${alone}</dependency>`;
};

/** Reads lines of the form GROUP:NAME:TYPE[:CLASSIFIER]:VERSION:SCOPE:FILE. */
const artifactsIn = (list) =>
  [...list.matchAll(/^ +([^:\s]+):([^:]+):(jar|zip)(:[^:]+)?:([^:]+):(?:compile|runtime):(\/.+?\.(?:jar|zip))(?=$|[^\w./-])/gm)]
    .map(([, group, name, type, classifier = '', version, file]) => ({ coordinates: `${group}:${name}:${version}:${type}${classifier}`, file }))
    .sort((one, other) => (one.coordinates < other.coordinates ? -1 : 1));

/** Each folder has its own class loader, so each is resolved as a project of its own. */
const resolve = ({ release, folders }, work) => {
  const modules = Object.values(folders).map((wanted, at) => {
    mkdirSync(join(work, `m${at}`));
    const dependencies = wanted.map((one) => dependency(one.replace('#', release))).join('');
    writeFileSync(join(work, `m${at}`, 'pom.xml'), project(`m${at}`, `<dependencies>${dependencies}</dependencies>`));
    return `<module>m${at}</module>`;
  });
  writeFileSync(join(work, 'pom.xml'), project('all', `<packaging>pom</packaging><modules>${modules.join('')}</modules>`));
  const options = ['-DincludeScope=runtime', '-DoutputAbsoluteArtifactFilename', '-DoutputFile=list'];
  execFileSync('mvn', ['-B', '-q', '--fail-at-end', 'dependency:list', ...options], { cwd: work, stdio: 'inherit' });
  return new Map(Object.keys(folders).map((folder, at) => [folder, artifactsIn(readFileSync(join(work, `m${at}`, 'list'), 'utf8'))]));
};

const libraryOf = (file) => basename(file).replace(/-\d.*/, '');

/** OpenSearch refuses a module that has a library of the server once more. */
const pinsOf = (resolved) => {
  const inServer = (resolved.get('.') ?? []).flatMap(({ file }) => execFileSync('unzip', ['-Z1', file], { encoding: 'utf8' }).match(/\/lib\/[^/]+\.jar$/gm));
  const isNeeded = ({ file }) => file.endsWith('.zip') || !inServer.map(libraryOf).includes(libraryOf(file));
  const pin = ({ coordinates, file }) => [coordinates, createHash('sha256').update(readFileSync(file)).digest('hex')];
  return Object.fromEntries([...resolved].map(([folder, artifacts]) => [folder, Object.fromEntries(artifacts.filter(isNeeded).map(pin))]));
};

const named = process.argv.slice(2);
if (named.length === 0 || !named.every((engine) => Object.hasOwn(ENGINES, engine))) {
  process.stderr.write(`Usage: node scripts/pin-artifacts.mjs ${Object.keys(ENGINES).join('|')}...\n`);
  process.exit(2);
}
for (const engine of named) {
  const work = mkdtempSync(join(tmpdir(), 'holdfast-pins-'));
  try {
    const { release, revision } = ENGINES[engine];
    const filepath = fileURLToPath(new URL(`../engines/src/${engine}/spec/pins.ts`, import.meta.url));
    const text = `// Generated by scripts/pin-artifacts.mjs.
import type { ArtifactPins } from '@holdfast/domain';

export const PINS: ArtifactPins = ${JSON.stringify({ release, revision, folders: pinsOf(resolve(ENGINES[engine], work)) }, undefined, 2)};`;
    writeFileSync(filepath, await format(text, { ...(await resolveConfig(filepath)), filepath }));
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}
