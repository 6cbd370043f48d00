// Parses YAML or JSON into a tree that knows where each value stands. The library's own conversion loses that, and searches the document for each alias.
import { JSON_DEPTH_MAX } from '@holdfast/domain/grammar';
import { Composer, isAlias, isMap, isScalar, Lexer, LineCounter, Parser } from 'yaml';
import type { Alias, CST, ErrorCode, ParsedNode, Scalar, YAMLError, YAMLMap } from 'yaml';
import { invalidFiles, type Place } from './file-faults.js';

interface Measured {
  /** The offset in the text. */
  readonly at: number;
  /** About the length as JSON, with aliases expanded. */
  readonly size: number;
  readonly depth: number;
}

export interface Field {
  /** The offset of the key. */
  readonly at: number;
  readonly value: Tree;
}

/** Aliases share the tree of their anchor. */
export type Tree = Measured &
  (
    | { readonly kind: 'scalar'; readonly value: unknown; readonly text: string }
    | { readonly kind: 'list'; readonly items: readonly Tree[] }
    | { readonly kind: 'map'; readonly fields: ReadonlyMap<string, Field> }
  );

export interface ParsedFile {
  /** Without those that are empty. */
  readonly documents: readonly Tree[];
  readonly placeOf: (offset: number) => Place;
}

/** What the aliases of one file may expand to: enough for 2 KB of shared fields in each of 8,000 clusters. */
const EXPANDED_SIZE_MAX = 16 * 1024 ** 2;
/** Counted for each value besides its text. */
const VALUE_SIZE = 8;
/** A request wraps a cluster in two more levels. */
const DEPTH_MAX = JSON_DEPTH_MAX - 2;
const TOO_DEEP = `Lists and mappings may be nested at most ${DEPTH_MAX} levels deep.`;
const NO_JSON_COMMENTS = 'JSON has no comments with // or /*. Remove it, or begin it with #.';
/** In the indentation, or after a line's first key. YAML would take it as part of a text. */
const SPECIAL_SPACE = /^[ -]*(?:[\w.][\w.-]*:)?[\u00a0\u2000-\u200b\u3000]/m;
const JSON_COMMENT = /(?:^|\s)\/[/*]/;

/** Throws CliFailure at the first error, since later ones mostly follow from it. `text` has LF as its line end. */
export const parseFile = (file: string, text: string): ParsedFile => {
  const lineCounter = new LineCounter();
  const placeOf = (offset: number): Place => {
    const { line, col } = lineCounter.linePos(offset);
    return { file, line, column: col };
  };
  const fail: Fail = (offset, code, detail) => {
    throw invalidFiles([{ ...placeOf(offset), code, detail }]);
  };
  // The core schema reads `on` and `02:00` as text, also under `%YAML 1.1`. The library's check of unique keys is quadratic.
  const composer = new Composer({ schema: 'core', resolveKnownTags: false, merge: false, uniqueKeys: false });
  const parsed = [...composer.compose(tokensOf(text, lineCounter, fail), true, text.length)];
  const special = SPECIAL_SPACE.exec(text);
  if (special !== null) fail(special.index, 'syntax', 'This line has a special space, as in text copied from a web page. Use plain spaces.');
  const [error] = parsed.flatMap(({ errors, warnings }) => [...errors, ...warnings]);
  if (error !== undefined) fail(error.pos[0], 'syntax', explain(error, text));
  const builder = new TreeBuilder(fail, placeOf, /^\s*[{[]/.test(text));
  const trees = parsed.map(({ contents }) => builder.document(contents));
  return { documents: trees.filter((tree) => tree.kind !== 'scalar' || tree.value !== null), placeOf };
};

type Fail = (offset: number, code: string, detail: string) => never;

/** The parser needs several hundred bytes for each, so the file's size alone is no limit. Enough for about 10,000 clusters. */
const LEXEMES_MAX = 1_500_000;

function* tokensOf(text: string, lineCounter: LineCounter, fail: Fail): Generator<CST.Token> {
  const parser = new Parser(lineCounter.addNewLine);
  lineCounter.addNewLine(0);
  let lexemes = 0;
  for (const lexeme of new Lexer().lex(text)) {
    yield* parser.next(lexeme);
    if (parser.stack.length > 2 * DEPTH_MAX) fail(parser.offset, 'too-deep', TOO_DEEP);
    if (++lexemes > LEXEMES_MAX) fail(parser.offset, 'too-big', 'The file has too many values. Split it before this line, and repeat -f.');
  }
  yield* parser.end();
}

const UNEXPECTED = 'This is not valid YAML or JSON. Check the indentation, brackets and quotes.';
const NO_TAGS = 'Tags such as !Ref are not supported. Put a value that begins with ! in quotes.';

/** Replaces the library's messages that quote the text, or do not say what to do. */
const MESSAGES: Partial<Record<ErrorCode, string>> = {
  TAB_AS_INDENT: 'YAML cannot be indented with tabs. Use spaces.',
  BAD_DQ_ESCAPE: 'A backslash in double quotes begins an unknown escape. Double it, or use single quotes in YAML.',
  BAD_SCALAR_START: 'A value that begins with this character must be in quotes.',
  BLOCK_AS_IMPLICIT_KEY: 'A line can hold only one "field: value". Check the indentation of the next line, and put a value with ": " in quotes.',
  MULTILINE_IMPLICIT_KEY: 'Expected "field: value". Check the colon, the space after it, and the indentation.',
  BAD_DIRECTIVE: 'This % directive is not supported.',
  TAG_RESOLVE_FAILED: NO_TAGS,
  BAD_COLLECTION_TYPE: NO_TAGS,
  UNEXPECTED_TOKEN: UNEXPECTED,
  IMPOSSIBLE: UNEXPECTED,
};

const explain = ({ code, message, pos: [offset] }: YAMLError, text: string): string => {
  const end = text.indexOf('\n', offset);
  const line = text.slice(text.lastIndexOf('\n', offset - 1) + 1, end < 0 ? undefined : end);
  if (JSON_COMMENT.test(line)) return NO_JSON_COMMENTS;
  if (line.startsWith('```')) return 'This line is Markdown. Remove the lines with ```.';
  if (/^(?:<{7}|={7}|>{7})/.test(line)) return 'This is the marker of a merge conflict. Resolve the conflict.';
  return MESSAGES[code] ?? `${message.replace(/\.$/, '')}.`;
};

class TreeBuilder {
  /** An anchor is `open` while its own value is read. */
  private readonly anchors = new Map<string, Tree | 'open'>();
  private expandedSize = 0;

  constructor(
    private readonly fail: Fail,
    private readonly placeOf: (offset: number) => Place,
    private readonly isJson: boolean,
  ) {}

  document(contents: ParsedNode | null): Tree {
    this.anchors.clear();
    return this.build(contents, 0, 0);
  }

  /** @param near where a missing value is reported */
  private build(node: ParsedNode | null, near: number, level: number): Tree {
    if (node === null) return { kind: 'scalar', value: null, text: '', at: near, size: VALUE_SIZE, depth: 0 };
    const [at] = node.range;
    if (level > DEPTH_MAX) this.fail(at, 'too-deep', TOO_DEEP);
    if (isAlias(node)) return this.resolve(node, level);
    if (node.anchor !== undefined) this.anchors.set(node.anchor, 'open');
    let tree: Tree;
    if (isScalar(node)) tree = this.scalar(node);
    else if (isMap(node)) tree = this.map(node, level);
    else {
      const items = node.items.map((item) => this.build(item, at, level + 1));
      tree = { kind: 'list', items, at, ...measure(items) };
    }
    if (node.anchor !== undefined) this.anchors.set(node.anchor, tree);
    return tree;
  }

  private resolve({ source, range: [at] }: Alias.Parsed, level: number): Tree {
    const tree = this.anchors.get(source);
    if (tree === undefined) this.fail(at, 'unknown-alias', 'No anchor of this name comes earlier in the document. Put a value that begins with * in quotes.');
    if (tree === 'open') this.fail(at, 'circular-alias', 'This alias is inside the value that it refers to.');
    this.expandedSize += tree.size;
    if (this.expandedSize > EXPANDED_SIZE_MAX)
      this.fail(at, 'too-many-aliases', 'The aliases of this file expand to more than 16 MiB. Use fewer aliases inside anchors.');
    if (level + tree.depth > DEPTH_MAX) this.fail(at, 'too-deep', TOO_DEEP);
    return tree;
  }

  private scalar({ value, source, type, range: [at] }: Scalar.Parsed): Tree {
    // YAML would take the comment as part of the value.
    if (this.isJson && type === 'PLAIN' && JSON_COMMENT.test(source)) this.fail(at, 'syntax', NO_JSON_COMMENTS);
    return { kind: 'scalar', value, text: source, at, size: VALUE_SIZE + source.length, depth: 0 };
  }

  private map(node: YAMLMap.Parsed, level: number): Tree {
    const own = new Map<string, Field>();
    const merged = new Map<string, Field>();
    for (const pair of node.items) {
      if (isMap(pair.key)) this.fail(pair.key.range[0], 'syntax', 'Expected the name of a field. If this is a template’s {{ placeholder }}, fill it in first.');
      const key = this.build(pair.key, node.range[0], level + 1);
      if (key.kind !== 'scalar') this.fail(key.at, 'syntax', 'Expected the name of a field.');
      if (pair.value === null) this.fail(key.at, 'syntax', 'Expected "field: value". Put a space after the colon, and a value with a comma in quotes.');
      const value = this.build(pair.value, key.at, level + 1);
      const first = own.get(key.text);
      if (key.text === '<<') this.merge(value, key.at, merged);
      else if (first === undefined) own.set(key.text, { at: key.at, value });
      else this.fail(key.at, 'duplicate-field', `This field is already set in line ${this.placeOf(first.at).line}. Remove one of them.`);
    }
    const fields = merged.size === 0 ? own : new Map([...merged, ...own]);
    const { size, depth } = measure([...fields.values()].map(({ value }) => value));
    return { kind: 'map', fields, at: node.range[0], size: [...fields.keys()].reduce((sum, key) => sum + key.length, size), depth };
  }

  /** Of several merged mappings, the first that has a field wins. */
  private merge(value: Tree, at: number, into: Map<string, Field>): void {
    for (const source of value.kind === 'list' ? value.items : [value]) {
      if (source.kind !== 'map') this.fail(at, 'syntax', '<< takes a mapping or a list of mappings, such as <<: *defaults.');
      for (const [name, field] of source.fields) if (!into.has(name)) into.set(name, field);
    }
  }
}

const measure = (children: readonly Tree[]): Omit<Measured, 'at'> => ({
  size: children.reduce((sum, { size }) => sum + size, VALUE_SIZE),
  depth: 1 + children.reduce((deepest, { depth }) => Math.max(deepest, depth), 0),
});
