import { advertised } from '../../../peers/opensearch/advertised.js';
import { belongings } from '../../../peers/opensearch/belongings.js';
import { SUBJECT } from '../../../peers/opensearch/client.js';
import { expectFilled } from '../../../peers/opensearch/contents.js';
import { furtherSecrets } from '../../../peers/opensearch/further-secrets.js';
import { growing } from '../../../peers/opensearch/growing.js';
import { afterAdding, afterReplacing, specifics } from '../../../peers/opensearch/specifics.js';
import { peersContract } from '../../../peers/peers.contract.js';

growing();
belongings();
peersContract({ subject: SUBJECT, furtherSecrets, advertised, specifics, afterAdding, afterReplacing, restored: expectFilled });
