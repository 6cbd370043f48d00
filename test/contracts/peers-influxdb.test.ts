import { SUBJECT } from '../peers/influxdb/client.js';
import { peersContract } from '../peers/peers.contract.js';

peersContract({ subject: SUBJECT });
