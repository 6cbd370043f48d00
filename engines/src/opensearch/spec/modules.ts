// The distribution on Maven Central has only its network module. The others are published as jars, without the files that make the server load them.

interface Module {
  /** Below `org.opensearch`. */
  readonly main: string;
  readonly extendsPainless?: true;
  readonly permissions?: readonly string[];
}

const runtime = (name: string): string => `java.lang.RuntimePermission "${name}"`;
const IN_EXPRESSIONS = [
  ...['Math', 'String'].map((name) => `java.lang.${name}`),
  ...['expressions.Expression', 'expressions.js.ExpressionMath', 'search.DoubleValues', 'util.MathUtil', 'util.SloppyMath'].map(
    (name) => `org.apache.lucene.${name}`,
  ),
];

const MODULES: Readonly<Record<string, Module>> = {
  'aggs-matrix-stats': { main: 'search.aggregations.matrix.MatrixAggregationPlugin' },
  'analysis-common': { main: 'analysis.common.CommonAnalysisPlugin', extendsPainless: true },
  geo: { main: 'geo.GeoModulePlugin' },
  'ingest-common': { main: 'ingest.common.IngestCommonPlugin', extendsPainless: true },
  'ingest-user-agent': { main: 'ingest.useragent.IngestUserAgentPlugin' },
  'lang-expression': {
    main: 'script.expression.ExpressionPlugin',
    permissions: [runtime('createClassLoader'), ...IN_EXPRESSIONS.map((name) => `org.opensearch.script.ClassPermission "${name}"`)],
  },
  'lang-mustache': { main: 'script.mustache.MustachePlugin', permissions: [runtime('accessDeclaredMembers')] },
  'lang-painless': { main: 'painless.PainlessPlugin', permissions: [runtime('createClassLoader'), runtime('getClassLoader')] },
  'mapper-extras': { main: 'index.mapper.MapperExtrasPlugin' },
  'parent-join': { main: 'join.ParentJoinPlugin' },
  percolator: { main: 'percolator.PercolatorPlugin' },
  'rank-eval': { main: 'index.rankeval.RankEvalPlugin' },
  reindex: { main: 'index.reindex.ReindexPlugin', permissions: ['java.net.SocketPermission "*", "connect"', 'java.net.NetPermission "getProxySelector"'] },
  'search-pipeline-common': { main: 'search.pipeline.common.SearchPipelineCommonModulePlugin', extendsPainless: true },
};

const descriptorOf = (name: string, { main, extendsPainless }: Module, release: string): string => `name=${name}
description=The module ${name} of OpenSearch
version=${release}
opensearch.version=${release}
java.version=11
classname=org.opensearch.${main}
extended.plugins=${extendsPainless ? 'lang-painless' : ''}
`;

/** By path in the installation. */
export const moduleFiles = (release: string): Record<string, string> => {
  const files: Record<string, string> = {};
  for (const [name, module] of Object.entries(MODULES)) {
    files[`modules/${name}/plugin-descriptor.properties`] = descriptorOf(name, module, release);
    const granted = module.permissions?.map((permission) => `  permission ${permission};\n`).join('');
    if (granted !== undefined) files[`modules/${name}/plugin-security.policy`] = `grant {\n${granted}};\n`;
  }
  return files;
};
