import { expect, it } from '@jest/globals';
import { defaultVersionOf } from '@holdfast/domain';
import { MYSQL_FAMILY } from './spec.js';

it('a deployment that names no version gets the one that earlier releases gave it', () => {
  expect(Object.fromEntries(MYSQL_FAMILY.map((engine) => [engine.id, defaultVersionOf(engine)]))).toEqual({
    mysql: '9.7',
    mariadb: '10.11',
    columnstore: '10.11',
  });
});
