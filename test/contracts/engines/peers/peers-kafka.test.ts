import { advertised } from '../../../peers/kafka/advertised.js';
import { belongings } from '../../../peers/kafka/belongings.js';
import { SUBJECT } from '../../../peers/kafka/client.js';
import { furtherSecrets } from '../../../peers/kafka/further-secrets.js';
import { afterAdding, afterReplacing, restored, specifics, whileLost } from '../../../peers/kafka/specifics.js';
import { peersContract } from '../../../peers/peers.contract.js';

belongings();
peersContract({ subject: SUBJECT, furtherSecrets, advertised, specifics, afterAdding, whileLost, afterReplacing, restored });
