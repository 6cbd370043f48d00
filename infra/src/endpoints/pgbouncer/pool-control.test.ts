import { expect, it } from '@jest/globals';
import { POOL_DRAIN_SECONDS } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';

it('waits for running transactions as long as the port promises', () => {
  expect(readScript(import.meta.url, 'pool-control.pl')).toContain(`my $DRAIN_SECONDS = ${POOL_DRAIN_SECONDS};`);
});
