import assert from 'node:assert/strict';
import type { Scene } from '../../scenes/scene.js';
import type { Simulation } from '../../simulation.js';
import { RAN } from '../schema.js';
import { BACKED_UP, run, scenes } from './building.js';

const STATEMENTS = ['alter table orders add state int', 'update orders set total = total + 1', 'alter table orders drop note'];
const FILE = { sql: STATEMENTS.join(';\n') };

const countsOn = (simulation: Simulation): unknown[][] =>
  simulation.world.serversOf(simulation.cluster().id).map(({ data }) => STATEMENTS.map((text) => data?.get(RAN + text) ?? 0));

const checked =
  (most: number) =>
  (scene: Scene): Scene => ({
    ...scene,
    check(simulation, outcome) {
      const counts = countsOn(simulation);
      assert.ok(Math.max(...counts.flat().map(Number)) <= most, `Statements ran too often: ${JSON.stringify(counts)}`);
      if (outcome === 'succeeded')
        assert.ok(
          counts.some((each) => each.every((count) => count === most)),
          'It succeeded without effect.',
        );
    },
  });

export const SCHEMA_SCENES: readonly Scene[] = [
  ...scenes('rehearse-schema-change', ['replicas'], { after: BACKED_UP, fields: FILE }).map(checked(0)),
  ...scenes('change-schema', ['replicas'], { after: [...BACKED_UP, run('rehearse-schema-change', FILE)] }).map(checked(1)),
];
