// Finds the clusters in the files. The API validates them: see docs/reference/cluster-file.md.
import { dirname } from 'node:path';
import { cleanName } from '@holdfast/domain/grammar';
import { invalidFiles, showPlace, type FileFault, type Place } from './file-faults.js';
import { readText } from './read-text.js';
import { parseFile, type ParsedFile, type Tree } from './yaml-tree.js';

/** One cluster of a file. */
export interface WantedCluster {
  /** Not validated. */
  readonly document: unknown;
  /** Where the paths of its secrets begin. */
  readonly folder: string;
  /** The place of a field such as `databases.1.owner`, or of the nearest one around it that is in the file. */
  readonly placeOf: (field: string) => Place;
}

const FILE_MEBIBYTES_MAX = 8;

/** Reads the files in order; `-` is `input`. Throws CliFailure. */
export const readClusterFiles = async (files: readonly string[], input: NodeJS.ReadableStream): Promise<WantedCluster[]> => {
  const found: WantedCluster[][] = [];
  for (const [index, path] of files.entries()) {
    const file = path === '-' ? '<stdin>' : path;
    if (files.indexOf(path) < index) throw invalidFiles([{ file, code: 'duplicate-file', detail: 'It is given twice.' }]);
    const text = await readText(path === '-' ? input : path, FILE_MEBIBYTES_MAX);
    if (text.problem !== undefined) throw invalidFiles([{ file, code: 'unreadable', detail: text.problem }]);
    found.push(clustersIn(file, text.value, dirname(path)));
  }
  const clusters = found.flat();
  const repeated = repeatedNames(clusters);
  if (repeated.length > 0) throw invalidFiles(repeated);
  return clusters;
};

const clustersIn = (file: string, text: string, folder: string): WantedCluster[] => {
  const { documents, placeOf } = parseFile(file, text);
  if (documents.length === 0) throw invalidFiles([{ file, code: 'empty', detail: 'It is empty. Expected "clusters:" with a list of clusters.' }]);
  return documents
    .flatMap((document) => listedIn(document, placeOf))
    .map((tree) => ({ document: plain(tree, ''), folder, placeOf: (field) => placeOf(offsetOf(tree, field) ?? tree.at) }));
};

/** For editors, and to hold anchors. */
const IGNORED = /^(?:\$schema$|x-)/;

/** A document lists clusters under `clusters`, or is one cluster. */
const listedIn = (document: Tree, placeOf: ParsedFile['placeOf']): readonly Tree[] => {
  const fault = (at: number, code: string, detail: string): FileFault => ({ ...placeOf(at), code, detail });
  const missing = fault(document.at, 'required', 'Expected "clusters:" with a list of clusters.');
  if (document.kind !== 'map') throw invalidFiles([missing]);
  const fields = new Map([...document.fields].filter(([name]) => !IGNORED.test(name)));
  const list = fields.get('clusters');
  if (list === undefined && fields.has('name')) return [{ ...document, fields }];
  const unknown = [...fields].find(([name]) => name !== 'clusters');
  if (unknown !== undefined) {
    const advice = list === undefined ? 'Did you mean "clusters"?' : 'Indent it under a cluster, or begin its name with x- if it only holds anchors.';
    throw invalidFiles([fault(unknown[1].at, 'unknown-field', `There is no such field at the top of a file. ${advice}`)]);
  }
  if (list === undefined) throw invalidFiles([missing]);
  if (list.value.kind !== 'list') throw invalidFiles([fault(list.at, 'wrong-type', 'Expected a list of clusters, each beginning with "- name:".')]);
  return list.value.items;
};

/** Texts that YAML would take for a number or a boolean: `version: 8.0` is not version 8. */
const AS_TYPED = /^\.(?:parameters|labels|hostLabels|hosts)\.|\.(?:version|name|database|owner|account|region|size|bucket\w*|externalId|time|at|env|file)$/;

const plain = (tree: Tree, path: string): unknown => {
  if (tree.kind === 'list') return tree.items.map((item, index) => plain(item, `${path}.${index}`));
  if (tree.kind === 'map') return Object.fromEntries([...tree.fields].map(([name, { value }]) => [name, plain(value, `${path}.${name}`)]));
  // JSON would write an infinite number as null.
  const isInfinite = typeof tree.value === 'number' && !Number.isFinite(tree.value);
  return tree.value !== null && (isInfinite || AS_TYPED.test(path)) ? tree.text : tree.value;
};

/** Returns undefined if no part of the field is there. A parameter's name may have dots itself. */
const offsetOf = (tree: Tree, field: string): number | undefined => {
  const parts = field.split('.');
  for (let length = parts.length; length > 0; length -= 1) {
    const child = childOf(tree, parts.slice(0, length).join('.'));
    if (child !== undefined) return offsetOf(child.value, parts.slice(length).join('.')) ?? child.at;
  }
  return undefined;
};

const childOf = (tree: Tree, name: string): { readonly at: number; readonly value: Tree } | undefined => {
  if (tree.kind === 'map') return tree.fields.get(name);
  const item = tree.kind === 'list' && /^\d+$/.test(name) ? tree.items[Number(name)] : undefined;
  return item && { at: item.at, value: item };
};

/** The API cannot see them, since clusters go to it in several requests. */
const repeatedNames = (clusters: readonly WantedCluster[]): FileFault[] => {
  const seen = new Map<string, WantedCluster>();
  return clusters.flatMap((cluster) => {
    const name = (cluster.document as { readonly name?: unknown } | null)?.name;
    if (typeof name !== 'string') return [];
    const first = seen.get(cleanName(name));
    if (first === undefined) {
      seen.set(cleanName(name), cluster);
      return [];
    }
    const detail = `The cluster ${cleanName(name)} is already named at ${showPlace(first.placeOf('name'))}. Describe each cluster once.`;
    return [{ ...cluster.placeOf('name'), field: 'name', code: 'duplicate-cluster', detail }];
  });
};

/** Places an error of the API. A field that is not shaped like a name is not repeated: it may be a secret on the wrong side of a colon. */
export const faultAt = (cluster: WantedCluster, { field, code, detail }: { field: string; code: string; detail: string }): FileFault => ({
  ...cluster.placeOf(field),
  ...(/^[\w.-]{1,120}$/.test(field) && { field }),
  code,
  detail,
});
