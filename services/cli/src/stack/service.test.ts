import { expect, it } from '@jest/globals';
import { environmentOf } from './service.js';

it('the service gets the variables that say where logs and metrics are sent', () => {
  const env = { PATH: '/bin', HOLDFAST_OTLP: 'logs', OTEL_EXPORTER_OTLP_HEADERS: 'key=a$"b' };
  expect(environmentOf(env)).toBe('HOLDFAST_OTLP="logs"\nOTEL_EXPORTER_OTLP_HEADERS="key=a\\$\\"b"\n');
});
