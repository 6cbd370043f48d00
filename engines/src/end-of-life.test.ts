import { endOfLifeNoticeOf } from '@holdfast/domain';
import { ENGINES } from './specs.js';

it('every version that has a successor has an end of life', () => {
  const undated = ENGINES.flatMap((engine) =>
    engine.versions.slice(1).flatMap((version) => (endOfLifeNoticeOf(engine, version, new Date('2100-01-01')) ? [] : `${engine.id} ${version}`)),
  );
  // No date is known for InfluxDB 1, which its vendor released alongside 2 and 3.
  expect(undated).toEqual(['influxdb 1']);
});
