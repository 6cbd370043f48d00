import { advertised } from '../peers/cassandra/advertised.js';
import { SUBJECT } from '../peers/cassandra/client.js';
import { afterAdding, afterReplacing, growsAndLosesItsFounder, whileLost } from '../peers/cassandra/faults.js';
import { restored, specifics } from '../peers/cassandra/specifics.js';
import { peersContract } from '../peers/peers.contract.js';

peersContract({
  subject: SUBJECT,
  advertised,
  specifics,
  afterAdding,
  whileLost,
  afterReplacing,
  restored: (copy) => restored(copy).then(() => growsAndLosesItsFounder(copy)),
});
