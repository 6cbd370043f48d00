import { advertised } from '../../../peers/cassandra/advertised.js';
import { bans } from '../../../peers/cassandra/bans.js';
import { belongings, inZones } from '../../../peers/cassandra/belongings.js';
import { SUBJECT } from '../../../peers/cassandra/client.js';
import { afterAdding, afterReplacing, growsAndLosesItsFounder, spoiling, whileLost } from '../../../peers/cassandra/faults.js';
import { restored, specifics } from '../../../peers/cassandra/specifics.js';
import { furtherSecrets } from '../../../peers/cassandra/further-secrets.js';
import { peersContract } from '../../../peers/peers.contract.js';

belongings();
inZones();
peersContract({
  subject: SUBJECT,
  furtherSecrets,
  advertised,
  specifics: (context) => {
    specifics(context);
    bans(context);
  },
  afterAdding,
  whileLost,
  afterReplacing,
  spoiling,
  restored: (copy) => restored(copy).then(() => growsAndLosesItsFounder(copy)),
});
