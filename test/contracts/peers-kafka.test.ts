import { SUBJECT } from '../peers/kafka/client.js';
import { afterAdding, afterReplacing, restored, specifics } from '../peers/kafka/specifics.js';
import { peersContract } from '../peers/peers.contract.js';

peersContract({ subject: SUBJECT, specifics, afterAdding, afterReplacing, restored });
