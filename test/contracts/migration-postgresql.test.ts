// HOLDFAST_TEST_MIGRATION chooses the versions: see migration-postgresql.harness.ts.
import { afterAll, beforeAll, describe, jest } from '@jest/globals';
import { migrationContract } from './migration.contract.js';
import { copyTests } from './migration-postgresql.copy.js';
import { faultTests } from './migration-postgresql.faults.js';
import { handOverTests } from './migration-postgresql.hand-over.js';
import { FLAVOUR, migrationHarness, Scene, SOURCE_VERSION, TARGET_VERSION } from './migration-postgresql.harness.js';
import { precheckTests } from './migration-postgresql.prechecks.js';

jest.setTimeout(300_000);

migrationContract(`PostgreSQL ${SOURCE_VERSION} to ${FLAVOUR} ${TARGET_VERSION}`, () => migrationHarness(SOURCE_VERSION));

describe('with a user that is no superuser,', () => {
  const scene = new Scene();
  beforeAll(() => scene.open());
  afterAll(() => scene.close());
  precheckTests(scene);
  faultTests(scene);
});

describe('the copy', () => {
  const scene = new Scene();
  beforeAll(() => scene.open());
  afterAll(() => scene.close());
  copyTests(scene);
});

describe('a hand-over', () => {
  const scene = new Scene();
  beforeAll(() => scene.open());
  afterAll(() => scene.close());
  handOverTests(scene);
});
