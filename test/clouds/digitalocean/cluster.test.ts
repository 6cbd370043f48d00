import { describeClusterLife } from '../cluster.contract.js';

describeClusterLife('digitalocean');
