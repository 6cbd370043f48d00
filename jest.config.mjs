// One jest for every package; TypeScript is stripped by swc, and @holdfast/* resolves to sources, so no build is needed first.
const swc = {
  jsc: {
    parser: { syntax: 'typescript', decorators: true },
    transform: { legacyDecorator: true, decoratorMetadata: true },
    target: 'es2023',
    keepClassNames: true,
  },
  module: { type: 'es6' },
  sourceMaps: 'inline',
};
/** As a regular expression. */
const here = import.meta.dirname.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&');
const project = (displayName, testMatch, extra = {}) => ({
  displayName,
  testMatch,
  testEnvironment: '<rootDir>/test/support/environment.mjs',
  // Not below the folder for temporary files, which is another one for each suite.
  cacheDirectory: '<rootDir>/node_modules/.cache/jest',
  testEnvironmentOptions: { customExportConditions: ['holdfast-source', 'node', 'node-addons'] },
  setupFiles: ['<rootDir>/test/support/same-examples.ts', '<rootDir>/test/support/no-clouds.ts'],
  extensionsToTreatAsEsm: ['.ts'],
  transform: { '^.+\\.ts$': ['@swc/jest', swc] },
  moduleNameMapper: { '^(\\.{1,2}/.*)\\.js$': '$1' },
  // From the root on: the checkout itself may lie in a folder of such a name.
  modulePathIgnorePatterns: [`${here}/(.*/)?dist/`, `${here}/tmp/`, `${here}/\\.holdfast`],
  ...extra,
});
const root = '<rootDir>';
export default {
  maxWorkers: 2,
  // A busy computer is no failure, and whoever hangs still ends. Jest takes this for all projects or none.
  testTimeout: 60_000,
  coverageProvider: 'v8',
  coverageReporters: [['text', { skipFull: true }]],
  projects: [
    project('unit', [
      `${root}/{domain,workflows,activities,infra,engines,client,services}/**/src/**/!(*.int).test.ts`,
      `${root}/test/*.test.ts`,
      `${root}/test/{chaos,support,bench,soak,tidy}/!(*.chaos).test.ts`,
      `${root}/test/journeys/**/!(*.journey).test.ts`,
    ]),
    project('simulation', [`${root}/test/simulation/**/*.test.ts`]),
    project('journey', [`${root}/test/journeys/cluster.journey.test.ts`]),
    project('contract', [`${root}/test/contracts/**/*.test.ts`, `${root}/{infra,engines,services}/**/src/**/*.int.test.ts`]),
    project('machines', [`${root}/test/machines/**/*.test.ts`]),
    project('clouds', [`${root}/test/clouds/**/*.test.ts`]),
    project('workflow', [`${root}/test/workflow/**/*.test.ts`]),
    project('model', [`${root}/test/model/**/*.test.ts`]),
    project('e2e', [`${root}/test/e2e/**/*.e2e.test.ts`]),
    project('browser', [`${root}/test/browser/**/*.browser.test.ts`]),
    project('chaos', [`${root}/test/chaos/**/*.chaos.test.ts`]),
  ],
};
